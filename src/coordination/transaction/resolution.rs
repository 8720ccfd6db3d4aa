//! The resolution of an attempt's intents, by its coordinator or by anyone else.

use crate::consensus::messages::transaction::{
    Decision, IntentOwner, KeyAddress, RecordStep, Step, StepReply, TransactionRecord,
};
use crate::failpoints::{self, PlantedBug};

/// A step and its register.
pub type KeyStep = (KeyAddress, Step);

/// An attempt that a request or the job `gc` has come across.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnresolvedTransaction {
    pub owner: IntentOwner,
    /// The key at which an intent was met; `None` if the transaction record was found instead.
    pub key: Option<KeyAddress>,
}

/// Settles one attempt: aborts it unless it is decided, resolves its intents, and finishes its record.
#[derive(Clone, Debug)]
pub struct Resolution {
    owner: IntentOwner,
    /// The keys that may have an intent, each with the version that the commit names.
    keys: Vec<(KeyAddress, Option<u64>)>,
    /// The timestamp of the commit, if it has one.
    timestamp_ms: Option<u64>,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Aborting,
    /// The coordinator aborts its own attempt. It has sent no commit, so it discards the intents in parallel.
    Withdrawing,
    Discarding,
    Applying,
    Finishing,
    Done,
}

impl Resolution {
    pub fn of(UnresolvedTransaction { owner, key }: UnresolvedTransaction) -> Self {
        Self { owner, keys: Vec::from_iter(key.map(|key| (key, None))), timestamp_ms: None, phase: Phase::Aborting }
    }

    /// For a coordinator that has sent no commit, or has learned that its commit has failed.
    pub(super) fn withdrawing(owner: IntentOwner, keys: Vec<KeyAddress>) -> Self {
        Self {
            owner,
            keys: keys.into_iter().map(|key| (key, None)).collect(),
            timestamp_ms: None,
            phase: Phase::Withdrawing,
        }
    }

    pub(super) fn applying(owner: IntentOwner, intents: Vec<(KeyAddress, u64)>, timestamp_ms: Option<u64>) -> Self {
        let keys = intents.into_iter().map(|(key, version)| (key, Some(version))).collect();
        Self { owner, keys, timestamp_ms, phase: Phase::Applying }
    }

    pub fn owner(&self) -> &IntentOwner {
        &self.owner
    }

    /// Whether only the `Finish` is left, for which no request waits.
    pub fn is_finishing(&self) -> bool {
        self.phase == Phase::Finishing
    }

    /// The steps to send at once; none after the end.
    pub fn steps(&self) -> Vec<KeyStep> {
        let IntentOwner { record, attempt } = &self.owner;
        let mut steps = Vec::new();
        if matches!(self.phase, Phase::Withdrawing | Phase::Discarding | Phase::Applying) {
            for (key, committed) in &self.keys {
                let step = Step::Resolve { attempt: *attempt, committed: *committed, timestamp_ms: self.timestamp_ms };
                steps.push((key.clone(), step));
            }
        }
        match self.phase {
            Phase::Aborting | Phase::Withdrawing => {
                steps.push((record.clone(), Step::Record(*attempt, RecordStep::Abort)))
            }
            Phase::Applying if !failpoints::is_planted(PlantedBug::DropACommittedRecord) => {}
            Phase::Applying | Phase::Finishing => {
                steps.push((record.clone(), Step::Record(*attempt, RecordStep::Finish)));
            }
            Phase::Discarding | Phase::Done => {}
        }
        steps
    }

    /// Takes the replies to all [`steps`](Self::steps).
    pub fn advance(&mut self, mut replies: Vec<StepReply>) {
        self.phase = match (self.phase, replies.pop()) {
            (Phase::Aborting, Some(StepReply::Record(record, _))) => self.follow(record),
            (Phase::Applying, _) => Phase::Finishing,
            _ => Phase::Done,
        };
    }

    /// The phase after the `Abort`: applies the intents if this attempt has committed, or else discards them.
    fn follow(&mut self, record: Option<TransactionRecord>) -> Phase {
        let Some(TransactionRecord {
            attempt, decision: Some(Decision::Committed { intents, timestamp_ms, .. }), ..
        }) = record
        else {
            return Phase::Discarding;
        };
        // After `Finish`, any intent is from a late copy of a prepare.
        if attempt != self.owner.attempt || intents.is_empty() {
            return Phase::Discarding;
        }
        self.keys = intents.into_iter().map(|(key, version)| (key, Some(version))).collect();
        self.timestamp_ms = timestamp_ms;
        Phase::Applying
    }
}
