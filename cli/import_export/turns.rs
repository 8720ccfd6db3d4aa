//! Write order of items with the same key.
//!
//! ```text
//!   x 1 ──► written ──┐
//!   y 1 ──► written   │ x 2 waits for x 1, y 1 does not wait
//!   x 2 ──────────────┴──► written
//! ```
//!
//! Items with the same key take turns, because concurrent puts of one key would become siblings.

use std::collections::BTreeMap;

use bytes::Bytes;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{Receiver, Sender, channel};

/// Finished keys are pruned when the map reaches this size: twice the maximum in flight, so that pruning is rare.
const KEPT_MAX: usize = 2048;

/// Orders the writes of each key as they appear in the source.
#[derive(Default)]
pub struct Turns {
    /// For each key, a channel that closes when the key's most recently queued write has finished.
    last: BTreeMap<Bytes, Receiver<()>>,
}

/// An item's place in the write queue of its key. Dropping the turn lets the next item proceed.
pub struct Turn {
    before: Option<Receiver<()>>,
    _over: Sender<()>,
}

impl Turns {
    /// Queues a write after all earlier writes of this key.
    pub fn take(&mut self, key: &Bytes) -> Turn {
        if self.last.len() >= KEPT_MAX {
            let in_flight = |over: &mut Receiver<()>| over.try_recv() == Err(TryRecvError::Empty);
            self.last.retain(|_, over| in_flight(over));
        }
        let (over, closed) = channel();
        Turn { before: self.last.insert(key.clone(), closed), _over: over }
    }
}

impl Turn {
    /// Waits until the previous write of the key has finished.
    pub async fn come(&mut self) {
        if let Some(before) = self.before.take() {
            // Nothing is ever sent: the wait ends when the sender is dropped.
            let _ = before.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn an_import_write_waits_only_for_earlier_writes_of_the_same_key() {
        let mut turns = Turns::default();
        let [x, y] = ["x", "y"].map(Bytes::from);
        let mut first = turns.take(&x);
        let mut second = turns.take(&x);
        let mut third = turns.take(&x);
        assert!(turns.take(&y).come().now_or_never().is_some());
        assert!(first.come().now_or_never().is_some());
        assert!(second.come().now_or_never().is_none());
        drop(first);
        assert!(third.come().now_or_never().is_none());
    }

    #[test]
    fn only_keys_whose_turns_are_over_are_removed() {
        let mut turns = Turns::default();
        let kept = Bytes::from("kept");
        let first = turns.take(&kept);
        for number in 0..10 * KEPT_MAX {
            drop(turns.take(&number.to_string().into()));
        }
        assert!(turns.last.len() <= KEPT_MAX);
        assert!(turns.take(&kept).come().now_or_never().is_none());
        drop(first);
    }
}
