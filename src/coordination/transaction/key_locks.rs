//! Key locks, by which transactions on contended keys queue up instead of racing (TRANSACTIONS.md, "Key locks").

use std::collections::BTreeMap;
use std::time::Duration;

use super::plan::Plan;
use super::resolution::KeyStep;
use crate::consensus::messages::transaction::{AttemptId, IntentOwner, KeyAddress, Step, StepReply};
use crate::failpoints::{self, PlantedBug};
use crate::limits::TRANSACTION_PATIENCE;
use crate::message::client::RequestError;
use crate::time::Moment;

const TIME_MIN: Duration = Duration::from_millis(250);

/// How long a key counts as contended after an update has lost a race on it.
const CONTENDED_FOR: Duration = Duration::from_secs(1);

/// The most contended keys that a node remembers.
const CONTENDED_MAX: usize = 1024;

/// The fewest keys that are tried at once.
const WINDOW_MIN: usize = 16;

/// The key locks of one transaction.
///
/// It waits only for the lowest key that it lacks, and then tries a window of further keys at once. After a conflict,
/// it releases the keys above the conflict, and waits again. The locked keys below the conflict stay, so each wait makes
/// progress, and no two transactions wait for each other.
#[derive(Debug)]
pub struct KeyLocks {
    owner: IntentOwner,
    /// In the order in which transactions wait for keys.
    keys: Vec<KeyAddress>,
    /// The number of keys, from the first on, that are locked.
    locked: usize,
    /// The number of keys, from the first on, to which a step was sent.
    touched: usize,
    next: NextLocks,
    /// The keys to try at once; 1 if the proposers can only wait.
    window: usize,
}

#[derive(Debug)]
enum NextLocks {
    /// Wait for the next key, and release the keys with these indexes.
    Wait(Vec<usize>),
    TryWindow,
}

impl KeyLocks {
    /// How long key locks wait for a client's transaction, given the duration of its last try. Beyond the cap, a
    /// resolver would consider the locks abandoned.
    pub fn time(last_try_ms: u32) -> Duration {
        (TIME_MIN + 2 * Duration::from_millis(last_try_ms.into())).min(TRANSACTION_PATIENCE)
    }

    /// `owner` names the transaction's record, and an attempt that no record will name.
    pub fn new(plan: &Plan, owner: IntentOwner) -> Self {
        let mut keys = Vec::from_iter(plan.items.iter().map(|planned| planned.address()));
        keys.sort_unstable();
        let window = keys.len();
        Self { owner, keys, locked: 0, touched: 1, next: NextLocks::Wait(Vec::new()), window }
    }

    pub fn attempt(&self) -> AttemptId {
        self.owner.attempt
    }

    pub fn are_all_locked(&self) -> bool {
        self.locked == self.keys.len()
    }

    /// The steps to send at once, until all keys are locked.
    pub fn steps(&self) -> Vec<KeyStep> {
        match &self.next {
            NextLocks::Wait(released) => {
                let mut steps = Vec::from_iter(released.iter().map(|index| self.release(&self.keys[*index])));
                steps.push((self.keys[self.locked].clone(), Step::Reserve(self.owner.clone())));
                steps
            }
            NextLocks::TryWindow => {
                let keys = &self.keys[self.locked..self.window_end()];
                keys.iter().map(|key| (key.clone(), Step::TryReserve(self.owner.clone()))).collect()
            }
        }
    }

    fn window_end(&self) -> usize {
        self.keys.len().min(self.locked + self.window)
    }

    /// Takes the replies to all [`steps`](Self::steps). Fails with `TransactionAborted` if a step has failed.
    pub fn advance(&mut self, replies: Vec<Result<StepReply, RequestError>>) -> Result<(), RequestError> {
        let replies: Vec<StepReply> = replies
            .into_iter()
            .collect::<Result<_, _>>()
            .map_err(|error| RequestError::TransactionAborted { cause: format!("a key was not locked: {error}") })?;
        if let NextLocks::Wait(_) = self.next {
            self.locked += 1;
        } else if let Some(gained) = replies.iter().position(|reply| *reply == StepReply::Conflict) {
            let mut released = Vec::new();
            for (index, reply) in (self.locked..).zip(&replies).skip(gained) {
                if *reply == StepReply::Reserved && !failpoints::is_planted(PlantedBug::WaitWithHigherKeyLocks) {
                    released.push(index);
                }
            }
            self.locked += gained;
            // Each key beyond the next conflict costs two writes in vain.
            self.window = WINDOW_MIN.max(2 * gained);
            self.next = NextLocks::Wait(released);
            return Ok(());
        } else {
            self.locked = self.window_end();
            self.window *= 4;
        }
        // A wait for a single key takes one write, whether or not the key is free.
        let waits = self.window_end() - self.locked <= 1;
        self.next = if waits { NextLocks::Wait(Vec::new()) } else { NextLocks::TryWindow };
        self.touched = self.touched.max(self.window_end());
        Ok(())
    }

    /// The steps that remove the key locks which no Prepare has replaced.
    pub fn releases(&self) -> Vec<KeyStep> {
        self.keys[..self.touched].iter().map(|key| self.release(key)).collect()
    }

    fn release(&self, key: &KeyAddress) -> KeyStep {
        (key.clone(), Step::Resolve { attempt: self.owner.attempt, committed: None, timestamp_ms: None })
    }
}

/// The keys on which updates have recently lost races at this node.
#[derive(Debug, Default)]
pub struct ContendedKeys(BTreeMap<KeyAddress, Moment>);

impl ContendedKeys {
    pub fn note(&mut self, key: &KeyAddress, now: Moment) {
        if self.0.len() >= CONTENDED_MAX {
            self.0.clear();
        }
        // A copy, since the key points into the frame of its request.
        self.0.insert(KeyAddress { bucket: key.bucket, key: key.key.to_vec().into() }, now);
    }

    pub fn has_key_of(&self, plan: &Plan, now: Moment) -> bool {
        let is_contended = |key| self.0.get(&key).is_some_and(|lost| now.since(*lost) < CONTENDED_FOR);
        plan.items.iter().any(|planned| is_contended(planned.address()))
    }
}
