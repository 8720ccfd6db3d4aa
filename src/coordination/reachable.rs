//! Reachable replicas of a key: whether a request can reach its quorum, and which node coordinates the request if no
//! owner is up.

use std::time::Duration;

use super::machine::Coordinator;
use super::peers::NoCredit;
use super::plan::Work;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::PeerState;
use crate::key::BucketId;
use crate::message::client::RequestError;
use crate::node::NodeId;
use crate::replica::ClientWrite;
use crate::ring::Target;
use crate::ring::quorum::{PLACES_MAX, Places, Quorum};
use crate::time::{Moment, WallTime};
use crate::version::Stamp;

/// Counts of a key's replicas, by availability to this coordinator.
#[derive(Clone, Copy, Debug, Default)]
struct Reachable {
    /// Replicas that can take a request now.
    free: u8,
    /// Replicas that have credits but are silent.
    silent: u8,
    /// Replicas that are up and not silent.
    answering: u8,
}

impl<C> Coordinator<C> {
    /// Whether this node coordinates a request for a key that it does not own: the request was forwarded here, or all
    /// owners and all earlier fallbacks are down.
    pub(super) fn is_in_charge(&self, target: &Target, fallbacks_count: bool, forwarded: bool) -> bool {
        let nodes = &target.placement.nodes;
        let nodes = &nodes[..nodes.len().min(usize::from(PLACES_MAX))];
        let before = nodes.iter().position(|node| *node == self.node);
        fallbacks_count && before.is_some_and(|place| forwarded || self.reachable(&nodes[..place]).answering == 0)
    }

    /// Whether this node decides the conditional writes of a key: it is the first owner that is not down.
    pub(super) fn decides(&self, target: &Target) -> bool {
        let is_up = |owner: &&NodeId| {
            **owner == self.node
                || self.peers.is_linked(**owner) && self.peers.detector.state(**owner) != PeerState::Down
        };
        target.readers().iter().find(is_up) == Some(&self.node)
    }

    /// Refuses a request up front if it can't reach its quorum. Returns whether the quorum needs silent replicas. A
    /// silent replica may still reply in time: its disk may only have stalled.
    pub(super) fn check_quorum(&self, target: &Target, work: &Work, quorum: &Quorum) -> Result<bool, RequestError> {
        let joint = target.placement.joint();
        let mut needs_silent = self.check_owners(target.readers(), target, work, quorum)?;
        let readers = u8::try_from(target.readers().len()).unwrap_or(u8::MAX);
        let readers = target.zones.with_lost(Places::first(readers));
        needs_silent |= self.check_zones(readers, target, work, quorum)?;
        if joint.is_empty() || matches!(work, Work::Read(_)) {
            return Ok(needs_silent);
        }
        let quorum = target.joint_quorum.as_ref().unwrap_or(quorum);
        needs_silent |= self.check_owners(&nodes_in(joint, target), target, work, quorum)?;
        Ok(self.check_zones(joint, target, work, quorum)? || needs_silent)
    }

    /// Checks that each required zone has a reachable majority of `owners`. Returns whether silent owners are needed.
    fn check_zones(&self, owners: Places, target: &Target, work: &Work, quorum: &Quorum) -> Result<bool, RequestError> {
        let mut needs_silent = false;
        let kinds = work.kinds(quorum).into_iter();
        for zone in kinds.flat_map(|kind| target.zones.majorities(kind, owners)) {
            let required = zone.required;
            let up = self.reachable(&nodes_in(zone.places, target));
            needs_silent |= judge((required, required), (up, up), zone.places.len())?;
        }
        Ok(needs_silent)
    }

    /// Checks that one epoch's owners and fallbacks can form the quorum. Returns whether silent ones are needed.
    fn check_owners(
        &self,
        nodes: &[NodeId],
        target: &Target,
        work: &Work,
        quorum: &Quorum,
    ) -> Result<bool, RequestError> {
        let all_owners = u8::try_from(nodes.len()).unwrap_or(u8::MAX);
        let required = work.required(quorum).min(all_owners);
        let owners = self.reachable(nodes);
        if owners.free >= required {
            return Ok(false);
        }
        let of_owners = work.required_of_owners(quorum).min(all_owners);
        let all = if of_owners < required { self.with_fallbacks(owners, nodes.len(), target) } else { owners };
        judge((required, of_owners), (all, owners), all_owners)
    }

    /// Counts the reachable owners, plus the fallbacks that can stand in for unreachable owners.
    fn with_fallbacks(&self, owners: Reachable, n: usize, target: &Target) -> Reachable {
        let fallbacks = self.reachable(&target.placement.nodes[target.owners().len()..]);
        // A busy owner gets no fallback: overload is not an outage.
        let away = u8::try_from(n).unwrap_or(u8::MAX) - owners.answering;
        Reachable {
            free: owners.free + fallbacks.free.min(away),
            silent: owners.silent,
            answering: owners.answering + fallbacks.answering.min(away),
        }
    }

    fn reachable(&self, nodes: &[NodeId]) -> Reachable {
        let mut reachable = Reachable::default();
        for node in nodes.iter().take(usize::from(PLACES_MAX)) {
            let checked = if *node == self.node { Ok(()) } else { self.peers.check_replica(*node) };
            reachable.free += u8::from(checked.is_ok());
            let is_silent = checked == Err(NoCredit::Silent) && self.peers.has_credits(*node);
            reachable.silent += u8::from(is_silent);
            reachable.answering += u8::from(matches!(checked, Ok(()) | Err(NoCredit::Spent)));
        }
        reachable
    }
}

/// Checks that `required` of `all` replicas are reachable, including `of_owners` of the `owners`. Returns whether that
/// takes silent replicas. Fails with `Overloaded` if only credits are lacking, and otherwise with `OwnersDown`.
fn judge(
    (required, of_owners): (u8, u8),
    (all, owners): (Reachable, Reachable),
    all_owners: u8,
) -> Result<bool, RequestError> {
    if all.free >= required && owners.free >= of_owners {
        return Ok(false);
    }
    if all.free + all.silent >= required && owners.free + owners.silent >= of_owners {
        return Ok(true);
    }
    if all.answering >= required && owners.answering >= of_owners {
        return Err(RequestError::overloaded());
    }
    let (required, up) =
        if owners.answering < of_owners { (of_owners, owners.answering) } else { (required, all.answering) };
    Err(RequestError::OwnersDown { required, up, owners: all_owners })
}

fn nodes_in(places: Places, target: &Target) -> Vec<NodeId> {
    places.iter().map(|place| target.placement.nodes[place]).collect()
}

// Validation of the stamp that a client has issued for a write.

/// Stamps and the cluster time are rounded down to milliseconds, which must not refuse a new stamp.
const STAMP_ROUNDING: Duration = Duration::from_millis(2);

impl<C> Coordinator<C> {
    /// Refuses a write whose stamp is stale or in the future. While no majority agrees on the time, caps the stamp.
    pub(super) fn stamp(&self, write: &mut ClientWrite, bucket: BucketId, now: Moment) -> Result<(), RequestError> {
        if write.terms.as_ref().is_some_and(|terms| terms.expires_ms > 0 && terms.now == WallTime::UNKNOWN) {
            return Err(RequestError::TimeUnverified);
        }
        let Some(clocks) = Option::as_ref(&self.clocks) else {
            return Ok(());
        };
        if failpoints::is_planted(PlantedBug::StampOnArrival) {
            write.issued = None;
        }
        let (time, stamp_limit) = (clocks.cluster_time(now, write.now), clocks.stamp_limit(now, write.now));
        write.now = stamp_limit.unwrap_or(time);
        let Some(issued) = &mut write.issued else {
            return Ok(());
        };
        self.check_stamp(issued.stamp, bucket, now, time)?;
        if let Some(limit) = stamp_limit {
            issued.stamp = issued.stamp.min(Stamp::next(limit, Stamp::ZERO));
        }
        Ok(())
    }

    /// Refuses a stamp that is ahead of the cluster time by more than the clock offset limit, or older than `age_max`.
    pub(super) fn check_stamp(
        &self,
        stamp: Stamp,
        bucket: BucketId,
        now: Moment,
        WallTime(time_ms): WallTime,
    ) -> Result<(), RequestError> {
        let offset_ms = stamp.time().0.wrapping_sub(time_ms).cast_signed();
        let limit = match Option::as_ref(&self.clocks) {
            Some(clocks) if offset_ms > 0 => clocks.limit(),
            _ => self.age_max(bucket, now),
        };
        if u128::from(offset_ms.unsigned_abs()) > limit.as_millis() {
            return Err(RequestError::WrongStamp { offset_ms, time_ms });
        }
        Ok(())
    }

    /// The maximum age of a stamp, which must also be later than the bucket's last truncation. An older write may be a
    /// delayed attempt whose retry the truncation has deleted. A client that still waits stamps the write again.
    fn age_max(&self, bucket: BucketId, now: Moment) -> Duration {
        let emptied = self.ring.emptied_at(bucket);
        let bucket_age = emptied.map_or(Duration::MAX, |at| now.since(at) + STAMP_ROUNDING);
        self.options.attempt_age_max.min(bucket_age)
    }
}
