//! The state that the connections of the Redis port share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use cartwheel::config::RedisSection;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::Clock;
use cartwheel_actors::runtime::tls::Tls;
use tokio::sync::SetOnce;

use crate::scripts::Scripts;

/// The memory of a connection that is not counted: the limit of connections bounds it.
const UNCOUNTED_BYTES: usize = 64 * 1024;

pub struct Shared {
    pub gateway: Gateway,
    pub config: RedisSection,
    pub tls: Option<Arc<Tls>>,
    pub clock: Arc<dyn Clock>,
    pub scripts: Scripts,
    pub next_id: AtomicU64,
    /// The memory of all connections: unfinished commands, queued transactions and unread replies.
    pub bytes: AtomicUsize,
    pub bytes_max: usize,
    /// Set once the listener is closed.
    pub closed: SetOnce<()>,
}

/// One connection's part of the memory, until this value is dropped.
pub struct Memory<'a> {
    shared: &'a Shared,
    bytes: usize,
}

impl<'a> Memory<'a> {
    pub fn new(shared: &'a Shared) -> Self {
        Self { shared, bytes: 0 }
    }

    /// Notes what the connection holds, and returns whether the connection must shrink for the budget's sake.
    pub fn is_exceeded_by(&mut self, bytes: usize) -> bool {
        let bytes = bytes.saturating_sub(UNCOUNTED_BYTES);
        if bytes != self.bytes {
            self.shared.bytes.fetch_add(bytes.wrapping_sub(self.bytes), Relaxed);
            self.bytes = bytes;
        }
        // A small holder has a reserve, so that the clients who take the memory are the first to lose it.
        let limit = self.shared.bytes_max * if bytes > self.shared.bytes_max / 16 { 1 } else { 3 };
        bytes > 0 && self.shared.bytes.load(Relaxed) > limit
    }

    pub fn is_short(&self) -> bool {
        self.shared.bytes.load(Relaxed) > self.shared.bytes_max
    }
}

impl Drop for Memory<'_> {
    fn drop(&mut self) {
        self.shared.bytes.fetch_sub(self.bytes, Relaxed);
    }
}
