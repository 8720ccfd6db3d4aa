//! The acceptor's state for each slice: its promise, and its recovery since the start (CONSENSUS.md, "Recovery").
//!
//! ```text
//!   a start, or a lost record ─► Due ── a fence at all owners ─► Pulling ── an exchange with each ─► Done
//!
//!   clock/p | partition u16 | n u8  →  MessagePack [round, stage, votes from]        beside the slice clocks
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::ballot::{Ballot, Round, Stage};
use super::fence::{FencePurpose, Fenced};
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::keyspace::Keyspace;
use crate::message::{DecodeError, decode_value, encode};
use crate::node::NodeId;
use crate::store::{Batch, Family, SliceId, StoredKey};
use crate::time::Moment;
use crate::util::UnorderedMap;

const KEY: &[u8] = b"clock/p";

/// How an acceptor's reply counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u8", from = "u8")]
pub enum RecoveryState {
    /// The reply counts.
    Recovered,
    /// The store may be an old copy. The reply counts once every owner that is not down has replied too.
    Unrecovered,
    /// The store is known to have lost data, and the reply counts for no quorum.
    Lost,
}

impl From<RecoveryState> for u8 {
    fn from(recovery_state: RecoveryState) -> Self {
        recovery_state as Self
    }
}

impl From<u8> for RecoveryState {
    fn from(number: u8) -> Self {
        [Self::Recovered, Self::Unrecovered].get(usize::from(number)).copied().unwrap_or(Self::Lost)
    }
}

/// The progress of a slice's recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Recovery {
    #[default]
    Due,
    /// The fence stands since this moment. Its peers are those whose exchange is still missing.
    Pulling(Moment, Fenced),
    Done,
}

impl Recovery {
    /// Whether the slice has no fence, or one that may wait for nodes that no longer own the slice.
    pub fn needs_fence(&self, stage: Stage, is_removed: impl Fn(NodeId) -> bool) -> bool {
        match self {
            Self::Due => true,
            Self::Pulling(_, fenced) => fenced.stage != stage || fenced.peers.iter().copied().any(is_removed),
            Self::Done => false,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Promise {
    round: Round,
    /// The latest stage of a promised round. Requests of earlier stages are refused.
    stage: Stage,
    /// Votes of earlier rounds predate the slice's transfer to this store, and count as copies.
    votes_from: Round,
}

#[derive(Debug, Default)]
struct Slice {
    promise: Promise,
    recovery: Recovery,
    /// The last ballot of this node's own round. It is not stored, so that a restart ends the round.
    proposed: Option<Ballot>,
    /// The round of this node in which it has caught up with the slice.
    caught_up: Option<Round>,
}

/// The promises of one shard.
#[derive(Debug, Default)]
pub struct Promises {
    slices: UnorderedMap<SliceId, Slice>,
    changed: BTreeSet<SliceId>,
    /// The slices in which this node has pulled a key since its last attempt to catch up, with the round of the pull.
    pulled: BTreeMap<SliceId, Round>,
    /// Whether the store is empty, or known to be rolled back.
    pub(crate) is_rebuilding: bool,
}

impl Promises {
    /// Loads the promises among the entries of [`ClockKey::RANGE`](crate::anti_entropy::gc::ClockKey::RANGE).
    pub fn load(entries: &[(Bytes, Bytes)]) -> Result<Self, DecodeError> {
        let mut promises = Self::default();
        for (key, value) in entries {
            if let Some(&[high, low, n]) = key.strip_prefix(KEY) {
                let partition = PartitionId(u16::from_be_bytes([high, low]));
                promises.slice(SliceId { partition, keyspace: Keyspace(n) }).promise = decode_value(value)?;
            }
        }
        Ok(promises)
    }

    /// Adds the changed promises to a batch.
    pub(crate) fn write(&mut self, batch: &mut Batch) {
        while let Some(slice) = self.changed.pop_first() {
            let key = [KEY, &slice.partition.0.to_be_bytes(), &[slice.keyspace.0]].concat();
            batch.put(Family::Meta, key.into(), encode(&self.promise(slice)));
        }
    }

    pub(crate) fn are_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub fn round(&self, slice: SliceId) -> Round {
        self.promise(slice).round
    }

    /// Whether a request of this stage may be served.
    pub(crate) fn serves(&self, slice: SliceId, stage: Stage) -> bool {
        stage >= self.promise(slice).stage || failpoints::is_planted(PlantedBug::ServeEarlierStages)
    }

    /// Raises the promise to at least this round and stage.
    pub(crate) fn raise(&mut self, slice: SliceId, round: Round, stage: Stage) {
        let promise = &mut self.slice(slice).promise;
        if round > promise.round || stage > promise.stage {
            promise.round = promise.round.max(round);
            promise.stage = promise.stage.max(stage);
            self.changed.insert(slice);
        }
    }

    /// Raises the promise to the round of a stored copy, so that the promise survives the purge of that record.
    pub(crate) fn cover(&mut self, key: &StoredKey, record: &[u8]) {
        let ballot = Ballot::of(record);
        if ballot > Ballot::NONE {
            self.raise(key.slice(), ballot.round(), Stage(0));
        }
    }

    /// Begins, promises and returns a new round of this node: above the current promise, and at least `least`.
    pub(crate) fn begin(&mut self, slice: SliceId, least: Round, stage: Stage) -> Round {
        let round = self.round(slice).next().max(least);
        self.raise(slice, round, stage);
        self.slice(slice).proposed = Some(Ballot::start_of(round));
        round
    }

    /// Allocates `count` ballots in this node's round. Returns the ballot that precedes them, and the last of them;
    /// `None` if the round has ended or has too few ballots left.
    pub(crate) fn take_ballots(&mut self, slice: SliceId, round: Round, count: usize) -> Option<(Ballot, Ballot)> {
        let Slice { promise, proposed, .. } = self.slice(slice);
        let before = proposed.filter(|ballot| ballot.round() == round && promise.round == round)?;
        *proposed = before.after(count);
        Some((before, (*proposed)?))
    }

    /// Whether this node has the records that a quorum had accepted before `round`, and so needs no pulls.
    pub(crate) fn has_caught_up(&self, slice: SliceId, round: Round) -> bool {
        self.slices.get(&slice).is_some_and(|slice| slice.caught_up == Some(round))
    }

    /// Notes a pull that a catch-up would have saved.
    pub(crate) fn note_pull(&mut self, slice: SliceId, round: Round) {
        self.pulled.insert(slice, round);
    }

    /// The recovered slices that needed a pull since the last call, if that round still runs and has not caught up.
    pub(crate) fn take_due_catch_ups(&mut self, stage: Stage) -> Vec<(SliceId, Round)> {
        let mut due = Vec::new();
        for (id, round) in std::mem::take(&mut self.pulled) {
            let slice = self.slice(id);
            let is_running = slice.promise.round == round && slice.promise.stage == stage;
            if is_running && slice.recovery == Recovery::Done && slice.caught_up != Some(round) {
                due.push((id, round));
            }
        }
        due
    }

    /// Notes a finished catch-up. This is harmless if `round` has ended, since that round gets no further ballots.
    pub(crate) fn caught_up(&mut self, slice: SliceId, round: Round) {
        self.slice(slice).caught_up = Some(round);
    }

    pub fn recovery(&self, slice: SliceId) -> &Recovery {
        self.slices.get(&slice).map_or(&Recovery::Due, |slice| &slice.recovery)
    }

    pub(crate) fn recovery_state(&self, slice: SliceId) -> RecoveryState {
        match self.recovery(slice) {
            Recovery::Done => RecoveryState::Recovered,
            _ if self.is_rebuilding && !failpoints::is_planted(PlantedBug::CountALostStore) => RecoveryState::Lost,
            _ if failpoints::is_planted(PlantedBug::TrustAStart) => RecoveryState::Recovered,
            _ => RecoveryState::Unrecovered,
        }
    }

    /// Whether an Accept is stored as a vote. Before its fence, the store may have forgotten a higher promise.
    pub(crate) fn may_vote(&self, slice: SliceId) -> bool {
        *self.recovery(slice) != Recovery::Due
    }

    /// Whether a stored vote still counts.
    pub(crate) fn counts_vote(&self, slice: SliceId, ballot: Ballot) -> bool {
        if failpoints::is_planted(PlantedBug::KeepOldVotes) {
            return true;
        }
        ballot.round() >= self.promise(slice).votes_from
    }

    /// Whether a copy with this ballot counts as a vote for now. The recovery fence ends all such votes.
    pub(crate) fn is_tentative_vote(&self, slice: SliceId, ballot: Ballot) -> bool {
        if failpoints::is_planted(PlantedBug::LetAWatchFeedItself) {
            return false;
        }
        !self.may_vote(slice) && ballot.round() >= self.round(slice) && self.counts_vote(slice, ballot)
    }

    /// Notes that this node has set a fence. A recovery goes on to its exchanges; after a transfer's fence, earlier
    /// votes count as copies.
    pub(crate) fn fenced(&mut self, purpose: FencePurpose, fenced: Fenced, now: Moment) {
        let slice = self.slice(fenced.slice);
        match purpose {
            FencePurpose::Recovery if fenced.peers.is_empty() => slice.recovery = Recovery::Done,
            FencePurpose::Recovery => slice.recovery = Recovery::Pulling(now, fenced),
            FencePurpose::Transfer => {
                slice.promise.votes_from = fenced.round;
                self.changed.insert(fenced.slice);
            }
        }
    }

    /// Notes that an exchange, which began at `began`, has merged a peer's records of a slice.
    pub(crate) fn exchanged(&mut self, slice: SliceId, peer: NodeId, began: Moment) {
        if let Some(Slice { recovery, .. }) = self.slices.get_mut(&slice)
            && let Recovery::Pulling(since, fenced) = recovery
            && began > *since
            && fenced.peers.remove(&peer)
            && fenced.peers.is_empty()
        {
            *recovery = Recovery::Done;
        }
    }

    /// Notes that the store has lost or dropped a record of a slice, which also ends this node's round.
    pub(crate) fn lose(&mut self, slice: SliceId) {
        if let Some(slice) = self.slices.get_mut(&slice) {
            *slice = Slice { promise: slice.promise, ..Slice::default() };
        }
    }

    fn promise(&self, slice: SliceId) -> Promise {
        self.slices.get(&slice).map(|slice| slice.promise).unwrap_or_default()
    }

    fn slice(&mut self, slice: SliceId) -> &mut Slice {
        self.slices.entry(slice).or_default()
    }
}
