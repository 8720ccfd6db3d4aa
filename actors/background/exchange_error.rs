//! The errors of exchanges and streams.

use std::time::Duration;

use cartwheel::anti_entropy::repair::{Ended, PullError};
use cartwheel::anti_entropy::transfer::PageError;
use cartwheel::background::Paused;
use cartwheel::message::client::RequestError;
use cartwheel::store::DiskUsage;

use crate::bridge::CallError;

/// The timeout of a reply: a page of records from a slow disk takes a second.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Why an exchange ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExchangeError {
    #[error(transparent)]
    Peer(#[from] CallError),
    /// This node could not read its own trees or records.
    #[error(transparent)]
    Own(#[from] RequestError),
    /// The peer sent hashes for other tree nodes than requested.
    #[error("the peer sent hashes for the wrong Merkle tree nodes")]
    OtherSums,
    #[error("the layout has changed, or a rebuild has begun")]
    Outdated,
    #[error(transparent)]
    Paused(#[from] Paused),
    /// The disk is too full to accept a transfer.
    #[error("the disk has only {} MiB free: free some space, or run `cartwheel cluster cancel`", .0.free_bytes / (1024 * 1024))]
    DiskLow(DiskUsage),
    /// A page of the peer's records is damaged.
    #[error(transparent)]
    Page(#[from] PageError),
    /// The peer's records could not be merged.
    #[error(transparent)]
    Pull(#[from] PullError),
}

impl ExchangeError {
    /// Whether the cause is a down peer, a nearly full disk or a paused job. These causes are reported elsewhere.
    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Self::Peer(CallError::Unreachable { .. }) | Self::DiskLow(_) | Self::Paused(_) | Self::Outdated)
    }

    /// Whether the error aborts the whole exchange.
    pub(crate) fn is_final(&self) -> bool {
        self.is_outage() || matches!(self, Self::Pull(PullError::Reopened))
    }

    /// The outcome of the step that failed with this error.
    pub(crate) fn as_end(&self) -> Ended {
        match self {
            Self::Peer(CallError::TimedOut { .. } | CallError::Refused(RequestError::TimedOut { .. })) => {
                Ended::TimedOut
            }
            _ => Ended::Failed,
        }
    }
}
