//! Linearizability of registers (Herlihy, Wing; TOPLAS 1990), checked by Porcupine against a sequential model.
//!
//! The model shares no code with the product. Besides values it has versions, which must rise, and leases.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::key::BucketId;
use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};

use super::bucket_ids::BucketIds;
use super::violation::Violation;
use crate::history::{BucketKey, ClockLag, Does, Expects, History, NEVER, RegisterCall, Told, TypedBucket};

/// `lww.max_offset_ms`: a wrong clock within this limit moves the cluster time by up to half of it, either way.
const CLOCK_OFFSET: Duration = Duration::from_millis(500);

/// A search that takes longer counts as a violation.
const SEARCH_MAX: Duration = Duration::from_secs(120);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Register {
    value: Option<String>,
    /// The highest version that is known.
    version: u64,
    /// Whether a write of unknown outcome has given the value a higher version.
    is_newer: bool,
    /// The times from which the value may be gone, and must be gone.
    lease: Option<(Duration, Duration)>,
}

impl Model for Register {
    type State = Self;
    /// A call, and how far the time of its node may lag.
    type Op = (RegisterCall, Duration);
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    /// A write of unknown outcome that never takes effect can come last, so it takes effect wherever it can.
    fn step(state: &Self, (call, lag): &Self::Op) -> (bool, Self) {
        let (earliest, latest) = state.lease.unwrap_or((NEVER, NEVER));
        let expired = || Self { version: state.version, ..Self::default() };
        let next = (call.asked <= latest.saturating_add(*lag)).then(|| state.clone().after(call, *lag)).flatten();
        let next =
            next.or_else(|| (state.lease.is_some() && end_of(call) >= earliest).then(expired)?.after(call, *lag));
        (next.is_some() || call.told == Told::Unknown, next.unwrap_or_else(|| state.clone()))
    }
}

impl Register {
    /// `None` if the call can't have its result in this state.
    fn after(mut self, call: &RegisterCall, lag: Duration) -> Option<Self> {
        // The client may know the version of a write of unknown outcome from an error that tells no bucket id, or from a
        // get that a rollback has undone.
        if let Expects::Version(version @ 1..) = call.expects
            && matches!(call.told, Told::Written(..) | Told::Applied(_) | Told::Unknown)
        {
            self = self.shown(version, None)?;
        }
        let holds = match &call.expects {
            Expects::Anything => true,
            Expects::Version(0) => self.value.is_none(),
            Expects::Version(version) => self.value.is_some() && !self.is_newer && self.version == *version,
            Expects::Value(value) => self.value.as_ref() == Some(value),
        };
        match &call.told {
            Told::Found(version, value) => {
                return (call.does == Does::Get || !holds).then_some(self)?.shown(*version, value.as_ref());
            }
            Told::Value(value) => return (self.value == *value).then_some(self),
            Told::Unchanged => return (!holds || call.does == Does::Delete && self.value.is_none()).then_some(self),
            _ => {}
        }
        // Only the expiry of a blind write, which is no lease, counts from the time of one node.
        let start = if call.expects == Expects::Anything { call.asked.saturating_sub(lag) } else { call.asked };
        let (value, lease) = match holds.then_some(&call.does)? {
            Does::Get | Does::Backup => return None,
            Does::Delete if self.value.is_none() => return (call.told == Told::Written(0, None)).then_some(self),
            Does::Delete => (None, None),
            // A lease is never shorter than granted, by the true time. A later proposer waits for twice the offset.
            Does::Put(value, ttl) => {
                (Some(value.clone()), ttl.map(|ttl| (start + ttl, end_of(call).saturating_add(ttl + 3 * CLOCK_OFFSET))))
            }
            Does::Add(delta, bound) => {
                let total: i64 = self.value.as_deref().unwrap_or("0").parse().ok()?;
                if bound.is_some_and(|bound| total + delta > bound) {
                    return (call.told == Told::AtBound(total)).then_some(self);
                }
                (Some((total + delta).to_string()), self.lease)
            }
        };
        match call.told {
            Told::Applied(Some(total)) if value != Some(total.to_string()) => None,
            Told::Applied(_) | Told::Unknown => Some(Self { value, lease, version: self.version, is_newer: true }),
            Told::Written(version, total)
                if version > self.version && total.is_none_or(|total| value == Some(total.to_string())) =>
            {
                Some(Self { value, lease, version, is_newer: false })
            }
            _ => None,
        }
    }

    fn shown(self, version: u64, value: Option<&String>) -> Option<Self> {
        let Some(own) = &self.value else {
            return (version == 0 && value.is_none()).then_some(self);
        };
        let has_version = if self.is_newer { version > self.version } else { version == self.version };
        (has_version && value.is_none_or(|value| value == own)).then_some(Self { version, is_newer: false, ..self })
    }
}

fn end_of(call: &RegisterCall) -> Duration {
    if call.told == Told::Unknown { NEVER } else { call.ended }
}

/// Checks the calls for one key. The error names the first result that no order of the calls explains.
pub fn check_register(calls: &[&RegisterCall]) -> Result<(), String> {
    check_with_lag(calls, ClockLag::default())
}

fn check_with_lag(calls: &[&RegisterCall], lag: ClockLag) -> Result<(), String> {
    let mut calls = calls.to_vec();
    calls.retain(|call| call.told != Told::Refused && call.does != Does::Backup);
    match search(&calls, NEVER, lag) {
        CheckResult::Ok => Ok(()),
        CheckResult::Unknown => Err(format!("no verdict on {} calls within {SEARCH_MAX:?}", calls.len())),
        CheckResult::Illegal => {
            calls.sort_by_key(|call| end_of(call));
            let first = calls.partition_point(|call| search(&calls, end_of(call), lag) == CheckResult::Ok);
            Err(format!(
                "{:?}",
                calls.get(first).map(|call| (call.asked, call.ended, &call.does, &call.expects, &call.told))
            ))
        }
    }
}

/// Searches an order for the history as it was at `until`.
fn search(calls: &[&RegisterCall], until: Duration, lag: ClockLag) -> CheckResult {
    let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
    let begun = calls.iter().filter(|call| call.asked <= until && (call.ended <= until || call.does != Does::Get));
    let operations = begun.map(|call| {
        let op = RegisterCall {
            told: if call.ended <= until { call.told.clone() } else { Told::Unknown },
            ..(*call).clone()
        };
        Operation::<Register> {
            client_id: None,
            call_time: nanos(op.asked),
            return_time: nanos(end_of(&op)),
            op: (op, lag.during(call.asked, end_of(call))),
            metadata: None,
        }
    });
    check_operations_timeout(&Vec::from_iter(operations), SEARCH_MAX)
}

pub(super) fn check(history: &History, ids: &BucketIds<'_>) -> Vec<Violation> {
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for call in &history.register_calls {
        let key = BucketKey::new(TypedBucket::Registers.name(), &call.key);
        keys.entry(key.clone()).or_default().push((ids.of_context(&key, &call.context), call));
    }
    let violation = |(key, calls): (BucketKey, Vec<_>)| {
        let checked = check_each_id(&calls, ids, history.clock_lag)
            .and_then(|()| check_across_ids(&calls, ids))
            .and_then(|()| check_backups(&calls, ids));
        checked.err().map(|first| Violation::NotLinearizable { key, first })
    };
    keys.into_iter().filter_map(violation).collect()
}

/// The calls for one key, each with the id of the bucket that has replied, if the reply tells it.
type Calls<'a> = [(Option<BucketId>, &'a RegisterCall)];

/// Each truncation begins another register. An error has no context, so its time or its version has to tell the register.
fn check_each_id(calls: &Calls<'_>, ids: &BucketIds<'_>, lag: ClockLag) -> Result<(), String> {
    // A call that ends in the step in which the truncation is asked for precedes it.
    let first_reset = ids.first_reset(TypedBucket::Registers);
    BTreeSet::from_iter(calls.iter().filter_map(|(id, _)| *id)).into_iter().try_for_each(|id| {
        let own = || calls.iter().filter(|(of, _)| *of == Some(id)).map(|(_, call)| call);
        // All calls that name the first id may have ended after the first truncation was asked for.
        let retired_by_then =
            ids.retirements(TypedBucket::Registers).into_iter().filter(|at| *at <= ids.retired_at(id));
        let is_first_retired = ids.retired_at(id) != NEVER && retired_by_then.count() == 1;
        let is_first = is_first_retired || own().any(|call| call.ended <= first_reset);
        let versions: BTreeSet<_> =
            own().filter_map(|call| call.told.version()).filter(|version| *version > 0).collect();
        let may_belong = |call: &RegisterCall| {
            call.told == Told::Unknown
                || is_first && call.ended <= first_reset
                || call.told.version().is_some_and(|version| versions.contains(&version))
        };
        let calls = calls.iter().filter(|(of, call)| of.map_or_else(|| may_belong(call), |of| of == id));
        check_with_lag(&Vec::from_iter(calls.map(|(_, call)| *call)), lag)
    })
}

/// Versions also rise across a truncation.
fn check_across_ids(calls: &Calls<'_>, ids: &BucketIds<'_>) -> Result<(), String> {
    let versions =
        || calls.iter().filter_map(|(id, call)| Some((ids.retired_at((*id)?), call.told.version()?, call.ended)));
    for (retired, before, _) in versions().filter(|(retired, _, ended)| *retired != NEVER && ended < retired) {
        if let Some((_, after, at)) =
            versions().find(|(later, after, _)| *later > retired && (1..=before).contains(after))
        {
            return Err(format!("the version has fallen from {before} to {after} at {at:?}"));
        }
    }
    Ok(())
}

/// A backup has no value that was replaced before the backup began.
fn check_backups(calls: &Calls<'_>, ids: &BucketIds<'_>) -> Result<(), String> {
    let calls =
        || calls.iter().map(|(_, call)| call).filter(|call| call.ended < ids.first_reset(TypedBucket::Registers));
    for backup in calls().filter(|call| call.does == Does::Backup) {
        let newest = calls().filter(|call| call.ended < backup.asked).filter_map(|call| call.told.version()).max();
        let is_replaced = |call: &&RegisterCall| match (&call.does, &call.told, &backup.told) {
            (Does::Put(value, _), Told::Written(version, _), Told::Found(_, Some(kept))) => {
                value == kept && Some(*version) < newest
            }
            _ => false,
        };
        if calls().any(is_replaced) {
            return Err(format!("the backup of {:?} has the replaced {:?}", backup.asked, backup.told));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::secs;

    #[test]
    fn a_transaction_may_expect_the_version_of_a_write_of_unknown_outcome_and_no_older_one() {
        let call = |second, does, expects, told| {
            let (asked, ended) = (secs(second), secs(second + 1));
            RegisterCall { key: "key".to_owned(), asked, ended, does, expects, told, context: Default::default() }
        };
        let put = |second, value: &str, told| call(second, Does::Put(value.to_owned(), None), Expects::Anything, told);
        let (first, second) = (put(0, "first", Told::Written(5, None)), put(2, "second", Told::Unknown));
        let get = call(4, Does::Get, Expects::Anything, Told::Value(Some("second".to_owned())));
        let delete = |version| call(6, Does::Delete, Expects::Version(version), Told::Applied(None));
        assert_eq!(check_register(&[&first, &second, &get, &delete(6)]), Ok(()));
        assert!(check_register(&[&first, &second, &get, &delete(5)]).is_err());
    }
}
