//! Writes that read their key first: conditional writes, adds and increments.
//!
//! ```text
//!   read of the owners ─► the write, with the merged record in `Terms::found` ─► the local replica decides
//! ```
//!
//! The local record alone does not tell whether a condition holds: this node may have missed a write. The local
//! replica makes the final decision, since only the replica recognizes retries of accepted writes.
//!
//! The write is a separate operation from the read: late replies to the read or to its read repair must not count as
//! acknowledgements of the write.

use super::conditional::{Attempt, Conditional, Then};
use super::read_merge::ReadMerge;
use super::step::Common;
use crate::replica::ClientWrite;
use crate::version::Record;

/// The next operation of a request, which starts as soon as the preceding one has handed the client over.
#[derive(Debug)]
pub(super) struct Next<C> {
    pub(super) common: Common<C>,
    pub(super) step: NextStep,
}

#[derive(Debug)]
pub(super) enum NextStep {
    Promise(Conditional),
    Read(Box<ClientWrite>),
    Write(Box<ClientWrite>),
    Release(Box<Attempt>, Then),
}

impl<C> Common<C> {
    /// Whether the read before an update may end early, since as many replicas have replied as the write needs. The
    /// read only supplies the update's result, and the counter's expiry in case the local replica has missed the
    /// counter.
    pub(super) fn has_read_enough(&self, merge: &ReadMerge) -> bool {
        self.precedes_an_update && merge.sound() >= self.quorum.write_quorum().into()
    }

    /// Ends the read, and hands its client over to the write.
    pub(super) fn write_next(&mut self, mut write: Box<ClientWrite>, found: &Record) {
        if let Some(terms) = &mut write.terms {
            terms.found = found.clone();
        }
        self.hand_over(NextStep::Write(write));
    }

    /// Hands the client over to the next operation of its request.
    pub(super) fn hand_over(&mut self, step: NextStep) {
        let Some(client) = self.client.take() else {
            return;
        };
        let held = match &step {
            NextStep::Write(write) => self.target.key.len() + write.values_len(),
            NextStep::Promise(_) | NextStep::Read(_) | NextStep::Release(..) => self.held,
        };
        let (target, times) = (self.target.clone(), (self.started, self.deadline));
        let common = Self {
            explain: self.explain.take(),
            attempt: self.attempt.take(),
            needs_silent: self.needs_silent,
            time: self.time,
            held,
            ..Self::new(client, self.kind, target, self.view, self.quorum, times)
        };
        self.next = Some(Box::new(Next { common, step }));
    }
}
