//! When the Redis port sends a request again. Redis clients expect few errors, and no write may run twice.

use crate::group::{Group, GroupOutcome};
use crate::table::Flag;
use cartwheel::message::client::RequestError;

/// Whether there is time for a first attempt. A write with little time would end in doubt.
pub fn has_time_to_start(remaining_ms: u32) -> bool {
    remaining_ms >= 250
}

/// Whether there is time for a further attempt.
pub fn has_time_to_retry(remaining_ms: u32) -> bool {
    remaining_ms >= 1000
}

/// Whether a group's request has had no effect, and may succeed a moment later, as during a start or a failover.
pub fn is_transient(group: &Group, outcome: &GroupOutcome) -> bool {
    outcome.as_ref().is_err_and(|error| may_pass(error, group.writes()))
}

/// The same for the error of any request, which may be one that `writes`.
pub fn may_pass(error: &RequestError, writes: bool) -> bool {
    match error {
        RequestError::WrongStamp { .. } => true,
        RequestError::DiskFull { .. } | RequestError::Restoring { .. } | RequestError::OwnersDown { .. } => false,
        _ if writes && error.leaves_the_outcome_open() => false,
        _ => error.is_worth_a_retry(),
    }
}

/// Whether a group is one script that must run at the node of its connection: the proposer has declined it, or it may
/// do without the key or the role that its request has needed.
pub fn needs_transaction(group: &Group, outcome: &GroupOutcome) -> bool {
    let is_declined = match outcome {
        Ok(done) => done.is_declined(),
        Err(error) => matches!(error, RequestError::Forbidden { .. } | RequestError::KeyLength { .. }),
    };
    is_declined && group.calls.len() == 1 && group.calls().all(|call| call.has(Flag::Lua))
}

/// Whether to repeat the calls of a group one at a time, after a refusal that may be due to only some of the calls.
///
/// A command of a pipeline must not fail because of its neighbours, which depend on how TCP splits the pipeline.
pub fn must_run_singly(group: &Group, outcome: &GroupOutcome, is_transaction: bool) -> bool {
    use RequestError::{DiskFull, Forbidden, QuotaExceeded, TimeUnverified, VersionInactive};
    if is_transaction || group.calls.len() <= 1 || !group.writes() {
        return false;
    }
    match outcome {
        Ok(done) if group.calls().any(|call| call.has(Flag::Lua)) => done.is_declined(),
        Ok(done) => done.are_refused_together(),
        Err(DiskFull { .. } | Forbidden { .. } | QuotaExceeded { .. } | TimeUnverified | VersionInactive { .. }) => {
            true
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMED_OUT: GroupOutcome = Err(RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 });

    #[test]
    fn a_write_is_retried_only_if_it_has_had_no_effect() {
        let write = Group::example(&["incr"]);
        assert!(is_transient(&write, &Err(RequestError::overloaded())));
        assert!(is_transient(&write, &Err(RequestError::WrongStamp { offset_ms: 1, time_ms: 1 })));
        assert!(!is_transient(&write, &TIMED_OUT));
        assert!(is_transient(&Group::example(&["get"]), &TIMED_OUT));
    }

    #[test]
    fn a_request_without_a_majority_fails_at_once() {
        let down = Err(RequestError::OwnersDown { required: 2, up: 1, owners: 3 });
        assert!(!is_transient(&Group::example(&["get"]), &down));
    }

    #[test]
    fn a_refused_pipeline_is_split_but_never_a_transaction_or_a_write_in_doubt() {
        let group = Group::example(&["incr", "expire 5"]);
        let refused = Err(RequestError::TimeUnverified);
        assert!(must_run_singly(&group, &refused, false));
        assert!(!must_run_singly(&group, &refused, true));
        assert!(!must_run_singly(&group, &TIMED_OUT, false));
        assert!(!must_run_singly(&Group::example(&["incr"]), &refused, false));
    }
}
