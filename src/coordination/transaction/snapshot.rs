//! A snapshot read without intents: it reads all keys until two rounds find the same ballots (the double collect of Afek
//! et al., "Atomic snapshots of shared memory", JACM 1993, section 3).

use std::time::Duration;

use bytes::Bytes;

use super::plan::Plan;
use crate::failpoints::{self, PlantedBug};
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::message::client::{Get, Got, Part, QuorumOptions, RequestError, Sibling};
use crate::time::Moment;
use crate::version::{Context, ContextSecret, Stamp};

/// The rounds after which the read takes intents, so that writers can't starve it.
const ROUNDS_MAX: usize = 3;

#[derive(Debug)]
pub struct SnapshotRead {
    /// The start of the last round, and its replies, whose contexts are ballots.
    last: Option<(Moment, Vec<Got>)>,
    rounds: usize,
    /// Within this time, tombstone GC can't purge a key that was created and deleted between two rounds.
    span_max: Duration,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Compared {
    /// The value and the version of each key.
    Snapshot(Vec<(Option<Sibling>, u64)>),
    ReadAgain,
    TakeIntents,
}

impl SnapshotRead {
    /// `span_max` is less than the grace period of tombstone GC.
    pub fn new(span_max: Duration) -> Self {
        Self { last: None, rounds: 0, span_max }
    }

    /// The gets of one round. Each waits until its key has no intent.
    pub fn gets(plan: &Plan) -> Vec<Get> {
        let mut gets = Vec::with_capacity(plan.items.len());
        for planned in &plan.items {
            let (bucket, key) = (planned.item.bucket.clone(), planned.item.key.clone());
            let options = QuorumOptions::default();
            gets.push(Get { bucket, key, context: Bytes::new(), options, part: Some(Part::Ballot) });
        }
        gets
    }

    /// Fails if the values of a round, or of a part of it, are too large.
    pub fn check_len(round: &[Got]) -> Result<(), RequestError> {
        let len: usize = round.iter().flat_map(|got| &got.values).map(|sibling| sibling.value.len()).sum();
        if len > TRANSACTION_BYTES_MAX {
            return Err(RequestError::AnswerTooLarge { len: len as u64, limit: TRANSACTION_BYTES_MAX as u64 });
        }
        Ok(())
    }

    /// Takes the replies of a round that has lasted from `began` to `now`. Fails if the values are too large.
    pub fn compare(&mut self, round: Vec<Got>, began: Moment, now: Moment) -> Result<Compared, RequestError> {
        Self::check_len(&round)?;
        self.rounds += 1;
        let mut is_stable = round.len() == 1 || failpoints::is_planted(PlantedBug::ReadASnapshotOnce);
        if let Some((last_began, last)) = &self.last {
            is_stable = now.since(*last_began) < self.span_max && last.iter().zip(&round).all(is_unchanged);
        }
        if is_stable {
            let state = |mut got: Got| (got.values.pop(), got.version.unwrap_or(0));
            return Ok(Compared::Snapshot(round.into_iter().map(state).collect()));
        }
        self.last = Some((began, round));
        Ok(if self.rounds < ROUNDS_MAX { Compared::ReadAgain } else { Compared::TakeIntents })
    }

    /// What gets would have returned for the values and versions of a snapshot.
    pub fn replies(plan: &Plan, states: Vec<(Option<Sibling>, u64)>, secret: &ContextSecret) -> Vec<Got> {
        let mut replies = Vec::with_capacity(states.len());
        for (planned, (value, version)) in plan.items.iter().zip(states) {
            let context = Context { stamp: Stamp(version), ..Context::default() };
            let context = context.seal(secret, planned.bucket.id, &planned.item.key);
            let values = Vec::from_iter(value);
            replies.push(Got { values, context, explain: None, from_fallbacks: false, version: Some(version) });
        }
        replies
    }
}

/// Compares the versions and the ballots (in `context`) of two gets. Versions alone miss a key that was created and
/// deleted in between. Ballots alone miss later writes of the get's batch, whose last ballot the get reports.
fn is_unchanged((first, second): (&Got, &Got)) -> bool {
    first.version == second.version
        && (first.context == second.context || failpoints::is_planted(PlantedBug::CompareOnlyVersions))
}
