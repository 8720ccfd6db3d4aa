//! Node-wide budget for bytes held for clients: unread replies or unfinished requests.
//!
//! One connection may hold tens of megabytes, so four thousand connections could exhaust any machine's memory. Each
//! connection has a small share that does not count against the budget. While the budget is spent, only connections
//! above their share are throttled.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cartwheel::limits::{UNREAD_BYTES_MAX, UNREAD_SHARE_BYTES};

/// Counts the bytes that all connections hold above their shares.
#[derive(Debug)]
pub struct ByteBudget {
    bytes: AtomicUsize,
    bytes_max: usize,
    share: usize,
}

/// The budget for unread replies.
impl Default for ByteBudget {
    fn default() -> Self {
        Self::new(UNREAD_BYTES_MAX, UNREAD_SHARE_BYTES)
    }
}

impl ByteBudget {
    /// A budget of `bytes_max`, plus `share` for each connection.
    pub fn new(bytes_max: usize, share: usize) -> Self {
        Self { bytes: AtomicUsize::new(0), bytes_max, share }
    }

    /// The bytes that connections hold above their shares.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

/// One connection's usage of the budget.
#[derive(Debug)]
pub(crate) struct Part {
    all: Arc<ByteBudget>,
    /// The connection's bytes above its share, included in the total.
    counted: AtomicUsize,
}

impl Part {
    pub fn of(all: &Arc<ByteBudget>) -> Self {
        Self { all: Arc::clone(all), counted: AtomicUsize::new(0) }
    }

    /// Sets the bytes that the connection holds. An amount within the connection's share, the usual case, touches no
    /// memory shared between shards. Calls must not run concurrently, or the total becomes wrong.
    pub fn update(&self, held: usize) {
        let over = held.saturating_sub(self.all.share);
        let before = self.counted.load(Ordering::Relaxed);
        if over == before {
            return;
        }
        self.counted.store(over, Ordering::Relaxed);
        if over > before {
            self.all.bytes.fetch_add(over - before, Ordering::Relaxed)
        } else {
            self.all.bytes.fetch_sub(before - over, Ordering::Relaxed)
        };
    }

    /// Whether the connection holds more than its share.
    pub fn is_counted(&self) -> bool {
        self.counted.load(Ordering::Relaxed) > 0
    }

    /// Whether the connection is above its share while the total is over the budget.
    pub fn is_full(&self) -> bool {
        self.is_counted() && self.all.bytes.load(Ordering::Relaxed) > self.all.bytes_max
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.update(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backpressure_hits_only_connections_above_their_share_of_an_exceeded_budget() {
        const SHARE: usize = 100;
        let all = Arc::new(ByteBudget::new(1000, SHARE));
        let (slow, other, quick) = (Part::of(&all), Part::of(&all), Part::of(&all));
        slow.update(SHARE + 900);
        quick.update(SHARE);
        assert!(!slow.is_full(), "900 of 1000");
        other.update(SHARE + 200);
        assert!(slow.is_full() && other.is_full() && !quick.is_full());
        slow.update(SHARE + 800);
        assert!(!slow.is_full() && !other.is_full(), "1000 of 1000");
        slow.update(SHARE + 900);
        drop(other);
        assert!(!slow.is_full(), "an ended connection frees its bytes");
        slow.update(0);
        assert_eq!(all.bytes.load(Ordering::Relaxed), 0);
    }
}
