//! The histories of buckets as a reader has got them, and the writes with which one of them is compared.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::message::client::ClosedHistory;
use cartwheel_client::{Bytes, Change};

use super::span::Span;

/// The bucket all of whose writes are recorded. Each of its values is written once.
pub(crate) const AUDITED: &str = "audited";

#[derive(Debug, Default)]
pub(crate) struct ChangeLogs {
    pub(crate) writes: Vec<AuditedWrite>,
    /// The acknowledged commands that have given [`AUDITED`] a history, each with that history's name.
    pub(crate) beginnings: Vec<(Span, String)>,
    pub(crate) closings: Vec<Closing>,
    /// By the name of the bucket.
    pub(crate) followed: BTreeMap<String, FollowedHistory>,
}

/// An acknowledged request that has closed the present in the history of [`AUDITED`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Closing {
    pub(crate) span: Span,
    pub(crate) time_ms: u64,
    pub(crate) history: ClosedHistory,
}

/// A put, a delete or a transaction.
#[derive(Clone, Debug)]
pub(crate) struct AuditedWrite {
    pub(crate) span: Span,
    /// Each key with its value; `None` for a delete.
    pub(crate) items: Vec<(String, Option<String>)>,
    pub(crate) is_transaction: bool,
    /// The version of each item, after an acknowledgement.
    pub(crate) versions: Vec<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct FollowedHistory {
    pub(crate) cursor: Bytes,
    pub(crate) changes: Vec<Change>,
    /// When the reader got its first cursor. The retention may have dropped earlier changes.
    pub(crate) since: Duration,
}
