//! The steps on a transaction record (TRANSACTIONS.md, "Rules").
//!
//! ```text
//!   absent ── Begin ──► pending ── Decide ──► committed ── Finish ──► finished ── ten minutes ──► absent
//!      ▲                  │ │                                            ▲
//!      └───── Abort ──────┘ └───── Decide ──► failed ────────────────────┘
//! ```

use crate::consensus::messages::transaction::{AttemptId, Decision, RecordStep, TransactionRecord};
use crate::failpoints::{self, PlantedBug};
use crate::message::decode_value;

impl TransactionRecord {
    pub fn decode(value: &[u8]) -> Option<Self> {
        decode_value(value).ok()
    }

    /// Whether no intent depends on the record, which then only keeps the outcome for retries.
    pub fn is_finished(&self) -> bool {
        match &self.decision {
            None => false,
            Some(Decision::Committed { intents, .. }) => intents.is_empty(),
            Some(Decision::Failed { .. }) => true,
        }
    }

    /// The record after a step of an attempt; `None` means an absent record. `version` is the version of `before`.
    pub(super) fn after(before: Option<&Self>, version: u64, attempt: AttemptId, step: &RecordStep) -> Option<Self> {
        let Some(record) = before else {
            return match step {
                RecordStep::Begin { digest } => Some(Self { attempt, digest: *digest, decision: None }),
                RecordStep::Decide { .. } | RecordStep::Abort | RecordStep::Finish => None,
            };
        };
        let is_own = record.attempt == attempt;
        let mut next = record.clone();
        match (step, &mut next.decision) {
            (RecordStep::Begin { digest }, None) if *digest == record.digest => next.attempt = attempt,
            // The version is compared because a late copy of `Begin` may make the record pending again after an abort.
            (RecordStep::Decide { begun, decision }, None)
                if is_own && (*begun == version || failpoints::is_planted(PlantedBug::CommitAnyBegin)) =>
            {
                next.decision = Some(decision.clone());
            }
            (RecordStep::Abort, None) if is_own && !failpoints::is_planted(PlantedBug::DiscardBeforeAbort) => {
                return None;
            }
            (RecordStep::Finish, Some(Decision::Committed { intents, .. })) if is_own => {
                if failpoints::is_planted(PlantedBug::ForgetTheOutcome) {
                    return None;
                }
                intents.clear();
            }
            _ => {}
        }
        Some(next)
    }
}
