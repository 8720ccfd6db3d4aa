//! The history in the policy of a bucket, and the bucket in which the nodes keep that history.

use crate::bucket::{Bucket, BucketError, Deletion};
use crate::limits::{HISTORY_RETENTIONS_MS, SEGMENT_LEN_MAX};
use crate::table_buckets::FEED_RETENTION_MS;
use crate::time::WallTime;
use crate::version::ConflictRule;

const HISTORY_PREFIX: &str = "@history.";
/// The start of the name of a bucket that the nodes keep after its deletion.
pub const DELETED_PREFIX: &str = "@deleted.";

/// The least [number](Bucket::history_number) of a history whose bucket may have had keys before.
const LATER_HISTORY: u32 = 3;

impl Bucket {
    pub fn has_history(&self) -> bool {
        self.history_ms > 0
    }

    /// Whether the registers keep their changes: for a history, or for a temporary one.
    pub fn logs_changes(&self) -> bool {
        self.history_number % 2 == 1
    }

    /// Whether the bucket has a history only for the time of a backup or an export. Clients see no such history.
    pub fn has_temporary_history(&self) -> bool {
        self.logs_changes() && !self.has_history()
    }

    /// Begins or ends the temporary history, unless the bucket has a history of its own.
    pub fn set_temporary_history(&mut self, is_on: bool) {
        if !self.has_history() && self.logs_changes() != is_on {
            self.history_number = self.history_number.saturating_add(1).max(LATER_HISTORY);
        }
    }

    /// How long the owners keep their change logs: for the feed, or else for a temporary history. Zero for no log.
    pub fn log_retention_ms(&self) -> u64 {
        if !self.has_feed() && self.has_temporary_history() { FEED_RETENTION_MS } else { self.feed_retention_ms }
    }

    pub fn has_change_log(&self) -> bool {
        self.log_retention_ms() > 0
    }

    /// The bucket for the segments of a bucket's history, in that bucket's keyspace.
    pub fn of_history(source: &Self) -> Self {
        Self {
            name: source.history_name(),
            keyspace: source.keyspace,
            conflict: ConflictRule::Linearizable,
            value_len_max: SEGMENT_LEN_MAX,
            ..Self::default_bucket(source.n)
        }
        .resolved()
    }

    /// The name of this bucket's bucket of segments. It changes with a truncation, and when the history is turned on again.
    pub fn history_name(&self) -> String {
        format!("{HISTORY_PREFIX}{:.32}.{:08x}.{}", self.original_name(), self.id.0, self.history_number)
    }

    pub fn holds_history(&self) -> bool {
        self.name.starts_with(HISTORY_PREFIX)
    }

    /// The policy of a new, empty bucket, with the fields that the nodes set for its history.
    #[must_use]
    pub fn with_first_history(self) -> Self {
        let bucket = Self { history_number: self.has_history().into(), deletion: None, ..self };
        bucket.with_feed_for_history()
    }

    /// This policy with another retention of its history. Zero turns the history off.
    #[must_use]
    pub fn with_history(self, history_ms: u64) -> Self {
        if self.has_history() == (history_ms > 0) {
            return Self { history_ms, ..self };
        }
        let next = self.history_number.saturating_add(1);
        let history_number = if history_ms > 0 { (next | 1).max(LATER_HISTORY) } else { next };
        Self { history_ms, history_number, ..self }.with_feed_for_history()
    }

    fn with_feed_for_history(mut self) -> Self {
        if self.has_history() && !self.has_feed() {
            self.feed_retention_ms = FEED_RETENTION_MS;
        }
        self
    }

    /// Whether the history has every change since the bucket was empty.
    pub fn has_first_history(&self) -> bool {
        self.history_number == 1
    }

    /// Notes that a restore has stored keys which the history has not seen.
    pub fn note_restored_keys(&mut self) {
        if self.has_first_history() {
            self.history_number = LATER_HISTORY;
        }
    }

    /// The policy under which the nodes keep this bucket after its deletion or truncation. No client can write it.
    #[must_use]
    pub fn deleted_at(&self, WallTime(time_ms): WallTime) -> Self {
        let deletion = Some(Box::new(Deletion { name: self.name.clone(), time_ms, is_replaced: false }));
        let name = format!("{DELETED_PREFIX}{:.32}.{:08x}", self.name, self.id.0);
        Self { name, deletion, redis_database: None, ..self.clone() }
    }

    pub fn is_deleted(&self) -> bool {
        self.deletion.is_some()
    }

    /// The name of the bucket, or for a deleted bucket the name that it had.
    pub fn original_name(&self) -> &str {
        self.deletion.as_ref().map_or(&self.name, |deletion| &deletion.name)
    }

    /// When the nodes purge a deleted bucket; `None` for any other.
    pub fn kept_until(&self) -> Option<WallTime> {
        Some(WallTime(self.deletion.as_ref()?.time_ms.saturating_add(self.history_ms)))
    }

    pub(crate) fn check_history(&self) -> Result<(), BucketError> {
        let needs = match self {
            _ if !self.has_history() => return Ok(()),
            _ if !self.is_linearizable() || self.name.starts_with('@') => "a linearizable bucket or a table",
            _ if !HISTORY_RETENTIONS_MS.contains(&self.history_ms) => "a retention of 10 seconds to 366 days",
            _ if !self.has_feed() => "the change feed, from which the nodes learn of the changes",
            _ => return Ok(()),
        };
        Err(BucketError::History { needs })
    }
}
