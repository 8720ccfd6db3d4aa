//! The plan of a request, and all checks that can refuse it before it has any effect.

use std::time::Duration;

use super::client_write::{check_count, check_elements, client_write};
use super::machine::Coordinator;
use super::request::{ClientRequest, KeyRequest};
use crate::bucket::ValueType;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{
    FORWARD_AGE_TOLERANCE, LOADS_MAX, OPERATION_BYTES_MAX, OPERATIONS_MAX, REPLY_TRAVEL_SHARE, REPLY_TRAVEL_TIME,
};
use crate::message::Message;
use crate::message::client::ErrorKind;
use crate::message::client::{Get, Part, QuorumOptions, RequestError};
use crate::node::NodeId;
use crate::replica::{ClientWrite, Terms};
use crate::ring::Target;
use crate::ring::quorum::{Places, Quorum, QuorumKind, Zones};
use crate::time::{Moment, WallTime};
use crate::version::{ConflictRule, Context};

pub(super) struct Plan {
    pub(super) target: Target,
    pub(super) quorum: Quorum,
    /// Whether the quorum can't be met without silent peers.
    pub(super) needs_silent: bool,
    /// The verified cluster time, or [`WallTime::UNKNOWN`].
    pub(super) time: WallTime,
    pub(super) work: Work,
}

pub(super) enum Work {
    Read(Context),
    Write(Box<ClientWrite>),
    /// A conditional write.
    ReadFirst(Box<ClientWrite>),
    Forward,
}

impl Work {
    /// Whether fallbacks count towards the quorum (sloppy quorum).
    fn allows_fallbacks(&self, quorum: &Quorum) -> bool {
        match self {
            Self::Read(_) => quorum.reads_from_fallbacks(),
            Self::Write(_) => quorum.writes_to_fallbacks(),
            Self::ReadFirst(_) => quorum.reads_from_fallbacks() && quorum.writes_to_fallbacks(),
            Self::Forward => false,
        }
    }

    /// The number of replies that must come from owners rather than fallbacks.
    pub(super) fn required_of_owners(&self, quorum: &Quorum) -> u8 {
        match self {
            Self::Read(_) => quorum.pr,
            Self::Write(_) | Self::Forward => quorum.pw,
            Self::ReadFirst(_) => quorum.pw.max(quorum.pr),
        }
    }

    /// The number of replicas that must reply.
    pub(super) fn required(&self, quorum: &Quorum) -> u8 {
        let write = quorum.write_quorum();
        match self {
            Self::Read(_) => quorum.read_quorum(),
            Self::Write(_) | Self::Forward => write,
            Self::ReadFirst(_) => write.max(quorum.read_quorum()),
        }
    }

    /// The number of replicas that must reply, including the majorities that a zone quorum needs.
    pub(super) fn required_by_zone(&self, target: &Target, quorum: &Quorum) -> u8 {
        let readers = u8::try_from(target.readers().len()).unwrap_or(u8::MAX);
        let readers = target.zones.with_lost(Places::first(readers));
        let of_kind = |kind| {
            let zones = target.zones.majorities(kind, readers);
            let sum: u8 = zones.iter().map(|zone| zone.required).sum();
            // Owners without a zone form a majority together with the other owners.
            sum.min(readers.len())
        };
        self.kinds(quorum).map(of_kind).into_iter().fold(self.required(quorum), u8::max)
    }

    /// The consistency levels of the request: r for a read, w for a write, and both for a conditional write.
    pub(super) fn kinds(&self, quorum: &Quorum) -> [QuorumKind; 2] {
        match self {
            Self::Read(_) => [quorum.r; 2],
            Self::Write(_) | Self::Forward => [quorum.w; 2],
            Self::ReadFirst(_) => [quorum.r, quorum.w],
        }
    }
}

pub(super) fn options(key_request: &KeyRequest) -> QuorumOptions {
    let options = match key_request {
        // A get for the change feed. Its read repair writes to a quorum, so that no later event has an older state.
        KeyRequest::Get(Get { part: Some(Part::Settled), .. }) => {
            QuorumOptions { r: QuorumKind::Quorum, w: QuorumKind::Quorum, strict: true, ..QuorumOptions::default() }
        }
        KeyRequest::Get(get) => get.options.for_read(),
        KeyRequest::Put(put) => put.options.for_write(),
        KeyRequest::Delete(delete) => delete.options.for_write(),
    };
    // A fallback can't tell whether a condition holds.
    QuorumOptions { strict: options.strict || key_request.condition().is_some(), ..options }
}

/// Refuses a write to a sealed bucket, and any request to a bucket that a load fills: even a get may write a register.
#[cold]
fn check_beside_a_load(Target { bucket, .. }: &Target, key_request: &KeyRequest) -> Result<(), RequestError> {
    let (kind, message) = match key_request {
        _ if bucket.is_loading() => {
            (ErrorKind::NotAllowed, format!("an import or a restore fills {}: wait for its end", bucket.name))
        }
        KeyRequest::Get(_) => return Ok(()),
        _ => (ErrorKind::Retry, format!("an import or a restore is replacing the bucket {:?}: try again", bucket.name)),
    };
    Err(RequestError::Other { kind, message })
}

impl<C> Coordinator<C> {
    /// Whether further requests should wait. The byte threshold leaves room for the records of the reads in flight.
    pub fn is_saturated(&self, is_disk_saturated: bool) -> bool {
        // With fewer operations, the disk is busy with the requests of peers, and waiting here would not relieve it.
        if is_disk_saturated && self.operations() >= LOADS_MAX / 4 {
            return true;
        }
        self.operations() >= OPERATIONS_MAX / 8 * 7 || self.held >= OPERATION_BYTES_MAX / 4 * 3
    }

    /// Whether conditional writes take promises, which nodes of release 1.2 don't know.
    pub(super) fn takes_promises(&self) -> bool {
        self.ring.active_version() >= crate::message::hello::VERSION_OF_2_0
            && !failpoints::is_planted(PlantedBug::WriteWithoutPromises)
    }

    /// Locates the key of a request, if the coordinator has room for the request.
    #[inline]
    pub(super) fn admit(&self, key_request: &KeyRequest) -> Result<Target, RequestError> {
        self.ring.check_not_restoring()?;
        let target = self.ring.locate(key_request.bucket(), key_request.key())?;
        if target.bucket.is_loading() || self.ring.is_sealed(&target.bucket) {
            check_beside_a_load(&target, key_request)?;
        }
        let full = self.operations() >= OPERATIONS_MAX || self.held + key_request.len() > OPERATION_BYTES_MAX;
        if full { Err(RequestError::overloaded()) } else { Ok(target) }
    }

    /// Validates a request, and decides whether this node coordinates or forwards it. If it coordinates a write, it
    /// also stamps the write.
    pub(super) fn plan(
        &self,
        request: &ClientRequest<C>,
        mut target: Target,
        now: Moment,
        wall: WallTime,
    ) -> Result<Plan, RequestError> {
        let key_request = &request.key_request;
        let mut options = options(key_request);
        let mut quorum = target.quorum(&options)?;
        // Any two conditional writes must meet at an owner, which neither a minority nor the majority of one zone ensures.
        if key_request.condition().is_some() && self.takes_promises() {
            let majority = crate::ring::quorum::majority(target.bucket.n);
            for (option, level) in [(&mut options.r, quorum.r), (&mut options.w, quorum.w)] {
                if level == QuorumKind::Local || matches!(level, QuorumKind::Count(count) if count < majority) {
                    *option = QuorumKind::Quorum;
                }
            }
            quorum = target.quorum(&options)?;
        }
        // For a forwarded request, the local zone is that of the node that the client contacted.
        let node = request.forwarded_by.unwrap_or(self.node);
        target.zones = self.zones(&target, &quorum, node);
        target.joint_quorum = self.ring.joint_quorum(&target, &options);
        if let KeyRequest::Get(get) = key_request
            && get.options.w != QuorumKind::default()
        {
            self.lower_to_the_write(get, node, &mut target, &mut quorum);
        }
        let time = Option::as_ref(&self.clocks).and_then(|clocks| clocks.verified_time(now, wall));
        let time = time.unwrap_or(WallTime::UNKNOWN);
        let mut work = self.work(request, &target, (wall, time))?;
        if request.deadline <= now {
            // The request has expired: the client may already have retried it and received a reply.
            return Err(RequestError::TimedOut {
                required: work.required_by_zone(&target, &quorum),
                acknowledged: 0,
                waited_ms: 0,
            });
        }
        let forwarded = request.forwarded_by.is_some();
        // The forwarding node may be in another phase of a layout change.
        let is_owner = target.readers().contains(&self.node) || forwarded && target.owners().contains(&self.node);
        // A conditional write goes to the first owner that is up, unless it was already forwarded.
        let defers = key_request.condition().is_some() && !forwarded && !self.decides(&target);
        if !defers && (is_owner || self.is_in_charge(&target, work.allows_fallbacks(&quorum), forwarded)) {
            let needs_silent = self.check_quorum(&target, &work, &quorum)?;
            if let Work::Write(write) | Work::ReadFirst(write) = &mut work {
                if write.value.is_some()
                    && let Some(out_of_space) =
                        self.out_of_space(&target, quorum.write_quorum(), quorum.writes_to_fallbacks())
                {
                    let terms = write.terms.get_or_insert_with(|| Box::new(Terms { now: time, ..Terms::default() }));
                    terms.out_of_space = Some(out_of_space);
                }
                if target.bucket.conflict == ConflictRule::Lww {
                    self.check_clock(now, wall)?;
                }
                self.stamp(write, target.bucket.id, now)?;
            }
            return Ok(Plan { target, quorum, needs_silent, time, work });
        }
        if forwarded {
            return Err(RequestError::NotServing {
                node: self.node,
                cause: "it does not own the key's partition".to_owned(),
            });
        }
        let work = Work::Forward;
        Ok(Plan { target, quorum, needs_silent: false, time, work })
    }

    /// Lowers a get's r to its w, the level of the write that will follow, if the client gave no r and the bucket's r
    /// can't be met without silent or down owners. Otherwise r stays: the write must find what a plain get would find.
    #[cold]
    fn lower_to_the_write(&self, get: &Get, node: NodeId, target: &mut Target, quorum: &mut Quorum) {
        let read = Work::Read(Context::default());
        let is_met = |target: &Target, quorum: &Quorum| {
            !matches!(self.check_quorum(target, &read, quorum), Ok(true) | Err(RequestError::OwnersDown { .. }))
        };
        if get.options.r != QuorumKind::default() || get.part == Some(Part::Settled) || is_met(target, quorum) {
            return;
        }
        let options = QuorumOptions { r: get.options.w, ..get.options };
        let Ok(lowered) = target.quorum(&options) else {
            return;
        };
        let mut with_lowered = target.clone();
        with_lowered.zones = self.zones(target, &lowered, node);
        with_lowered.joint_quorum = self.ring.joint_quorum(target, &options);
        if is_met(&with_lowered, &lowered) {
            (*target, *quorum) = (with_lowered, lowered);
        }
    }

    /// Groups the owners by zone, with the zone of `node` as the local zone, as far as the quorum needs zones.
    fn zones(&self, target: &Target, quorum: &Quorum, node: NodeId) -> Zones {
        let (layout, owners) = (self.ring.layout(), target.owners());
        if quorum.is_by_zone() {
            layout.zones_and_lost(target.stored.slice(), owners, node)
        } else {
            Zones { own: layout.near(owners, node), ..Zones::default() }
        }
    }

    /// Checks this node's clock before a write is stamped. A node stamps no write until its clock offset is measured,
    /// and a forwarded write may arrive before the first measurement.
    fn check_clock(&self, now: Moment, wall: WallTime) -> Result<(), RequestError> {
        let unknown = || RequestError::NotServing {
            node: self.node,
            cause: "its clock offset to the other nodes is not yet measured".to_owned(),
        };
        let clocks = Option::as_ref(&self.clocks).ok_or_else(unknown)?;
        clocks.check(now, wall)
    }

    fn work(
        &self,
        request: &ClientRequest<C>,
        target: &Target,
        (wall, time): (WallTime, WallTime),
    ) -> Result<Work, RequestError> {
        let open = |context: &[u8]| Ok(Context::open_in(&target.bucket, context, &self.secret, &target.key)?);
        if let KeyRequest::Get(get) = &request.key_request {
            if matches!(get.part, Some(Part::Ballot | Part::Outbox)) {
                return Err(RequestError::NotLinearizable { name: get.bucket.clone() });
            }
            if let Some(Part::Elements(elements)) = &get.part {
                match target.bucket.value_type {
                    ValueType::Map => check_count(Get::KIND, elements.len(), "fields")?,
                    _ => check_elements(Get::KIND, elements, &target.bucket, "on elements")?,
                }
            }
            return open(&get.context).map(Work::Read);
        }
        let write = client_write(request, &target.bucket, (wall, time), open)?;
        if write.condition().is_some() {
            return Ok(Work::ReadFirst(Box::new(write)));
        }
        Ok(Work::Write(Box::new(write)))
    }
}
/// The time budget for a request: the sender's `remaining` wait, minus the travel time of the reply.
pub fn time_to_answer(remaining: Duration) -> Duration {
    remaining - REPLY_TRAVEL_TIME.min(remaining / REPLY_TRAVEL_SHARE)
}

/// Refuses a forwarded write that was in flight for longer than its client waits. TCP delivers what a network partition
/// has delayed even after the sender has closed, and by then the record may have dropped the dedup id of the write.
///
/// If the refusal reaches a forwarding node that is still waiting, the write only seemed late because of clock skew.
pub fn check_forwarded_write(age_ms: u64, remaining: Duration) -> Result<(), RequestError> {
    let offset_ms = age_ms.saturating_sub(remaining.as_millis() as u64);
    let limit_ms = FORWARD_AGE_TOLERANCE.as_millis() as u64;
    if offset_ms > limit_ms { Err(RequestError::ClockOff { offset_ms, limit_ms }) } else { Ok(()) }
}

impl<C> Coordinator<C> {
    /// The earliest deadline before `until` among the operations that have not replied to their client.
    pub fn next_deadline(&self, until: Moment) -> Option<Moment> {
        let waiting = self.operations.iter().map(|operation| &operation.common);
        let deadlines = waiting.filter(|common| !common.is_answered()).map(|common| common.deadline);
        deadlines.filter(|deadline| *deadline < until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_write_is_accepted_until_half_a_second_after_its_deadline() {
        let remaining = Duration::from_secs(2);
        assert_eq!(check_forwarded_write(0, remaining), Ok(()));
        assert_eq!(check_forwarded_write(2500, remaining), Ok(()));
        let (offset_ms, limit_ms) = (501, 500);
        let late = RequestError::ClockOff { offset_ms, limit_ms };
        assert_eq!(check_forwarded_write(2501, remaining), Err(late));
    }

    #[test]
    fn the_deadline_reserves_at_most_a_tenth_of_the_time_for_the_reply() {
        let millis = Duration::from_millis;
        for (remaining, expected) in [(0, 0), (10, 9), (50, 45), (500, 490), (60_000, 59_990)] {
            assert_eq!(time_to_answer(millis(remaining)), millis(expected));
        }
    }
}
