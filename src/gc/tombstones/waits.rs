//! Why a tombstone is not purged yet, as reported to operators.

use std::iter;

use super::{GcRounds, Stage};
use crate::gc::{SliceClock, SliceClocks};
use crate::message::client::TombstoneWait;
use crate::node::NodeId;
use crate::store::SliceId;
use crate::time::Moment;
use crate::version::History;

/// A tombstone in the store of an owner.
#[derive(Debug)]
pub struct KeptTombstone {
    pub node: NodeId,
    pub others: Vec<NodeId>,
    /// The slice of the tombstone's key.
    pub slice: SliceId,
    /// The owner's clock of the slice.
    pub clock: SliceClock,
    /// The dots of the record.
    pub history: History,
}

impl GcRounds {
    /// The reasons why a tombstone has not passed its next GC step; at least one.
    pub fn waits_of(&self, tombstone: &KeptTombstone, gc_watermark: &SliceClocks, now: Moment) -> Vec<TombstoneWait> {
        let clock = gc_watermark.get(&tombstone.slice);
        if clock.is_some_and(|clock| tombstone.history.is_within(|dot| clock.covers(dot))) {
            return vec![TombstoneWait::Scrub];
        }
        let steps = [self.clocks_below(tombstone), self.fallbacks(tombstone.slice), self.stage_waits(now)];
        let first = steps.into_iter().find(|waits| !waits.is_empty());
        // No peer blocks the tombstone, so GC continues with the node's next round.
        first.unwrap_or_else(|| vec![TombstoneWait::GracePeriod { left_ms: 0 }])
    }

    fn clocks_below(&self, tombstone: &KeptTombstone) -> Vec<TombstoneWait> {
        let unknown = SliceClock::default();
        let reported = |owner: &NodeId| Some(&**self.reported.get(owner)?.get(&tombstone.slice)?);
        let others = tombstone.others.iter();
        let others = others.map(|owner| (*owner, reported(owner).unwrap_or(&unknown)));
        let clocks = iter::once((tombstone.node, &tombstone.clock)).chain(others);
        let below = clocks.filter_map(|(owner, clock)| {
            let dot = tombstone.history.beyond(|dot| clock.covers(dot)).next()?;
            let counter = clock.up_to(dot.origin);
            Some(TombstoneWait::Clock { owner, dot, counter })
        });
        below.collect()
    }

    fn fallbacks(&self, slice: SliceId) -> Vec<TombstoneWait> {
        let holding = self.stands_in.iter().filter(|(_, slices)| slices.contains(&slice));
        holding.map(|(&node, _)| TombstoneWait::Fallback { node }).collect()
    }

    /// The reasons why the current GC round can't advance.
    pub fn stage_waits(&self, now: Moment) -> Vec<TombstoneWait> {
        let peers = match &self.step {
            Stage::Aging(until) if now < *until => {
                let left_ms = until.since(now).as_millis() as u64;
                return vec![TombstoneWait::GracePeriod { left_ms }];
            }
            Stage::Aging(_) => &self.peers,
            Stage::Asking(left) | Stage::Exchanging(left) => left,
        };
        peers.iter().map(|&peer| TombstoneWait::Exchange { peer }).collect()
    }
}
