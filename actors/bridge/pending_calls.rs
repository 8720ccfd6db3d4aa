//! The calls in flight on one connection, and their credits. Node calls and extension calls have separate credits, so
//! that extensions can't block the calls of nodes.
//!
//! A credit is released when the reply arrives or the connection ends. A caller that stops waiting does not release its
//! credit, because the peer is still working on the call.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::limits::{BACKGROUND_CREDITS, EXTENSION_CREDITS};
use cartwheel::message::Kind;
use tokio::sync::oneshot;

use super::call_error::CallError;

/// The caller that waits for a reply.
pub(super) type Waiting = oneshot::Sender<Result<Bytes, CallError>>;

/// The calls in flight, by id. Dropping this struct fails the calls.
#[derive(Default)]
pub(super) struct PendingCalls {
    waiting: BTreeMap<u64, (Kind, Waiting)>,
    /// The number of calls for extensions.
    of_extensions: usize,
}

/// All credits of the call's class are in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CreditsSpent {
    pub limit: u32,
}

impl PendingCalls {
    /// Takes a credit for a call.
    pub(super) fn open(&mut self, call: u64, kind: Kind, waiting: Waiting) -> Result<(), CreditsSpent> {
        let (in_flight, limit) = if kind.is_of_extensions() {
            (self.of_extensions, EXTENSION_CREDITS)
        } else {
            (self.waiting.len() - self.of_extensions, BACKGROUND_CREDITS)
        };
        if in_flight >= limit as usize {
            return Err(CreditsSpent { limit });
        }
        self.of_extensions += usize::from(kind.is_of_extensions());
        self.waiting.insert(call, (kind, waiting));
        Ok(())
    }

    /// Releases the credit of a completed call, and returns its caller.
    pub(super) fn close(&mut self, call: u64) -> Option<Waiting> {
        let (kind, waiting) = self.waiting.remove(&call)?;
        self.of_extensions -= usize::from(kind.is_of_extensions());
        Some(waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Kind = Kind(80);
    const OF_EXTENSIONS: Kind = Kind::FIRST_OF_EXTENSIONS;

    fn open(calls: &mut PendingCalls, call: u64, kind: Kind) -> Result<(), CreditsSpent> {
        // Each caller stops waiting at once.
        calls.open(call, kind, oneshot::channel().0)
    }

    #[test]
    fn credits_come_back_only_with_replies() {
        for (kind, limit) in [(OWN, BACKGROUND_CREDITS), (OF_EXTENSIONS, EXTENSION_CREDITS)] {
            let mut calls = PendingCalls::default();
            let (credits, spent) = (u64::from(limit), Err(CreditsSpent { limit }));
            for call in 0..credits {
                assert_eq!(open(&mut calls, call, kind), Ok(()));
            }
            assert_eq!(open(&mut calls, credits, kind), spent);
            assert!(calls.close(7).is_some());
            assert!(calls.close(7).is_none(), "a second reply is ignored");
            assert_eq!(open(&mut calls, credits, kind), Ok(()));
            assert_eq!(open(&mut calls, credits + 1, kind), spent);
        }
    }

    #[test]
    fn silent_extensions_use_no_credits_of_nodes() {
        let mut calls = PendingCalls::default();
        let mut call = 0;
        let mut all = |kind| {
            let before = call;
            while open(&mut calls, call, kind).is_ok() {
                call += 1;
            }
            call - before
        };
        assert_eq!(all(OF_EXTENSIONS), u64::from(EXTENSION_CREDITS));
        assert_eq!(all(OWN), u64::from(BACKGROUND_CREDITS));
    }
}
