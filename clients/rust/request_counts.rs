//! Counts of the messages that a client has sent.

use std::sync::atomic::{AtomicU64, Ordering};

/// The messages that a client and its clones have sent: see [`Client::request_counts`](crate::Client::request_counts).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    /// First attempts and retries, without hedges and pings. A batch counts once for each frame.
    pub requests: u64,
    /// Attempts that were sent while another attempt of their request was in flight.
    pub hedges: u64,
    /// Pings of endpoints.
    pub pings: u64,
}

#[derive(Debug, Default)]
pub(crate) struct SentCounters {
    pub(crate) requests: AtomicU64,
    pub(crate) hedges: AtomicU64,
    pub(crate) pings: AtomicU64,
}

impl SentCounters {
    pub(crate) fn read(&self) -> RequestCounts {
        RequestCounts {
            requests: self.requests.load(Ordering::Relaxed),
            hedges: self.hedges.load(Ordering::Relaxed),
            pings: self.pings.load(Ordering::Relaxed),
        }
    }
}
