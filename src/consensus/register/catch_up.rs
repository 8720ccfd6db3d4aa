//! The catch-up of a proposer with its slices, after which it pulls no key (CONSENSUS.md, "Catching up").
//!
//! A catch-up is phase 1 of Paxos for all keys of a slice at once, as a new leader of Multi-Paxos runs it for all
//! instances (Lamport: "Paxos Made Simple", 2001, section 3).
//!
//! ```text
//!   proposer ── PromisesRaise(its round) ──► owner: syncs the promise and all earlier votes, and reports its recovery
//!            ── anti-entropy exchange ─────►        … and so on with the next owner, until a quorum is complete
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::ballot::{Round, Stage};
use super::voters::Voters;
use crate::anti_entropy::repair::Exchanged;
use crate::consensus::messages::register::{PromisesRaise, RecoveredPromises};
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::ring::layout::{Layout, View};
use crate::ring::quorum::Places;
use crate::store::SliceId;

/// One attempt of a proposer to catch up with some slices.
#[derive(Debug)]
pub struct CatchUp {
    view: View,
    slices: BTreeMap<SliceId, SliceCatchUp>,
}

#[derive(Debug)]
struct SliceCatchUp {
    round: Round,
    voters: Voters,
    /// The owners whose records of earlier rounds the proposer has, including the proposer.
    merged: Places,
}

impl CatchUp {
    /// `rounds` are from [`Replica::take_due_catch_ups`](crate::replica::Replica::take_due_catch_ups) at `proposer`, for
    /// the stage of `layout`.
    pub fn new(proposer: NodeId, layout: &Layout, rounds: Vec<(SliceId, Round)>) -> Self {
        let mut slices = BTreeMap::new();
        for (slice, round) in rounds {
            let voters = Voters::of(layout, slice);
            let merged = voters.places(|owner| owner == proposer);
            slices.insert(slice, SliceCatchUp { round, voters, merged });
        }
        Self { view: layout.view(), slices }
    }

    /// The request that precedes the exchange with `peer`; `None` if the peer owns no slice that still lacks a quorum.
    pub fn request(&self, peer: NodeId) -> Option<PromisesRaise> {
        let mut rounds = Vec::new();
        for (slice, SliceCatchUp { round, voters, merged }) in &self.slices {
            if !voters.is_quorum(*merged) && voters.place(peer).is_some_and(|place| !merged.contains(place)) {
                rounds.push((*slice, *round));
            }
        }
        if rounds.is_empty() { None } else { Some(PromisesRaise { stage: Stage::of(self.view), rounds }) }
    }

    /// The slices for which an exchange can count: the peer has recovered them, and its promise is the proposer's round.
    pub fn slices_to_exchange(&self, recovered: &RecoveredPromises) -> BTreeSet<SliceId> {
        let mut slices = BTreeSet::new();
        for (slice, promise) in &recovered.rounds {
            if self.slices.get(slice).is_some_and(|progress| progress.round == *promise) {
                slices.insert(*slice);
            }
        }
        slices
    }

    /// Counts an exchange with `peer`, which must have begun after the peer's reply `recovered` had arrived.
    pub fn exchanged(&mut self, peer: NodeId, recovered: &RecoveredPromises, exchanged: &Exchanged) {
        // A shard draws a new nonce when it starts or loses a record, and is then no longer recovered.
        let nonces = recovered.origins.iter().map(|origin| origin.nonce());
        let is_still_recovered = nonces.eq(exchanged.origins.iter().map(|origin| origin.nonce()))
            || failpoints::is_planted(PlantedBug::CatchUpAcrossAStart);
        if !is_still_recovered || exchanged.view != self.view {
            return;
        }
        for slice in self.slices_to_exchange(recovered) {
            if exchanged.complete.contains_key(&slice)
                && let Some(progress) = self.slices.get_mut(&slice)
                && let Some(place) = progress.voters.place(peer)
            {
                progress.merged.insert(place);
            }
        }
    }

    /// The slices, with their rounds, of which the proposer has the records of a quorum.
    pub fn finish(self) -> Vec<(SliceId, Round)> {
        let complete = self.slices.into_iter().filter(|(_, progress)| progress.voters.is_quorum(progress.merged));
        complete.map(|(slice, progress)| (slice, progress.round)).collect()
    }
}
