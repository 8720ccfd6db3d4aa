//! The cursor of a watch: a version vector of feed dots.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::block::Arrival;
use super::scope::Scope;
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{RequestError, Watch};
use crate::message::feed::{FeedId, LogEnd, Wanted};
use crate::message::{Message, decode, encode};
use crate::node::NodeId;
use crate::version::{ContextSecret, FeedDot, LogId};

/// The most logs of a cursor besides one for each member. The changes of a dropped log may be reported again.
const ENDED_LOGS_MAX: usize = 64;

/// The typical bytes of an entry, from which a read is sized.
const ENTRY_BYTES: usize = 80;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    feed: FeedId,
    cluster: u64,
    /// The hash of the watched keys.
    keys: u64,
    /// The time in seconds since 1970 up to which the logs were read. The retention counts from this time.
    pub(super) time: u32,
    /// When the watch has begun.
    pub(super) began: u32,
    /// Every state that an owner had logged before this time was reported.
    pub(super) horizon: u32,
    /// Whether every member has taken part in the start of the watch, so that no state from before the feed is missing.
    pub(super) has_all_unlogged: bool,
    pub is_caught_up: bool,
    /// While the watch reads all keys, the stored key at which it goes on.
    pub(super) unread: Option<Bytes>,
    /// Whether the read of all keys pauses until the logs are read, so that a long read outlasts the retention.
    pub(super) reads_logs_first: bool,
    pub(super) logs: BTreeMap<LogId, Progress>,
    /// The end of each member's newest log after the last event. The cluster must prove that it still has these ends.
    pub(super) witnesses: BTreeMap<NodeId, Witness>,
    /// The feed's `kept_from` when the cursor was last opened. A cursor is checked against each such time only once,
    /// or a time from clocks that were ahead would refuse all later cursors.
    kept_from: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Witness {
    pub(super) log: LogId,
    pub(super) last: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) read: u64,
    /// The positions before `read` at which a crash may have lost entries. The cursor does not cover their dots.
    pub(super) doubtful: u64,
    /// When the log's store has last named the log, in seconds since 1970.
    pub(super) seen: u32,
}

impl Cursor {
    /// A cursor before all entries. `cluster` tells apart clusters that have one secret.
    pub fn new(scope: &Scope, cluster: u64, now: u32) -> Self {
        Self {
            feed: scope.feed,
            cluster,
            keys: xxh3_64(&encode(&scope.keys)),
            time: now,
            began: now,
            horizon: 0,
            has_all_unlogged: false,
            is_caught_up: false,
            unread: None,
            reads_logs_first: false,
            logs: BTreeMap::new(),
            witnesses: BTreeMap::new(),
            kept_from: scope.ring.layout().state().epoch.metadata.feed(scope.bucket.id).kept_from,
        }
    }

    pub fn seal(&self, secret: &ContextSecret) -> Bytes {
        secret.seal_cursor(&encode(self))
    }

    /// Opens a client's cursor. `self` is a new cursor for the same request.
    pub fn open(self, sealed: &[u8], secret: &ContextSecret, scope: &Scope) -> Result<Self, RequestError> {
        let cursor = secret.open_cursor(sealed).ok().and_then(|plain| decode::<Self>(Watch::KIND, &plain).ok());
        let cursor = cursor.filter(|cursor| cursor.cluster == self.cluster);
        let mut cursor =
            cursor.ok_or_else(|| stale("is damaged, or comes from another cluster or an earlier cluster secret"))?;
        if cursor.keys != self.keys {
            return Err(stale("belongs to a watch of another key, prefix or share"));
        }
        cursor.check(scope)?;
        let (age, retention) = (self.time.saturating_sub(cursor.time), scope.bucket.feed_retention_ms / 1000);
        if u64::from(age) > retention {
            return Err(stale(&format!("is {age} s old, and the feed's retention is {retention} s")));
        }
        if failpoints::is_planted(PlantedBug::TrustARaisedRetention) {
            cursor.kept_from = self.kept_from;
        }
        if cursor.kept_from != self.kept_from && cursor.time < self.kept_from {
            let excess = self.kept_from - cursor.time;
            return Err(stale(&format!(
                "was {excess} s older than the feed's retention when the retention was raised"
            )));
        }
        cursor.kept_from = self.kept_from;
        // The clocks of a majority may have been ahead.
        cursor.time = cursor.time.min(self.time);
        cursor.began =
            if u64::from(cursor.began.saturating_sub(self.time)) > retention.min(60) { 0 } else { cursor.began };
        cursor.horizon = if cursor.horizon > self.time { 0 } else { cursor.horizon };
        Ok(cursor)
    }

    /// Checks that the cursor's feed still exists.
    pub fn check(&self, scope: &Scope) -> Result<(), RequestError> {
        if self.feed == scope.feed || failpoints::is_planted(PlantedBug::KeepCursorAfterTruncate) {
            Ok(())
        } else if self.feed.bucket != scope.feed.bucket {
            Err(stale("belongs to another bucket, or is from before a truncation"))
        } else {
            Err(stale("is from before a restore, a forced commit, or a time without the feed"))
        }
    }

    pub fn is_reading_all(&self) -> bool {
        self.next_record().is_some()
    }

    /// The stored key at which the next page begins, unless that page is one of the logs.
    pub(super) fn next_record(&self) -> Option<&Bytes> {
        self.unread.as_ref().filter(|_| !self.reads_logs_first)
    }

    /// What a page of up to `limit` keys needs from each member.
    pub fn wanted(&self, scope: &Scope, limit: usize) -> Wanted {
        if let Some(from) = self.next_record() {
            return scope.records_from(from, limit).0;
        }
        let shares = scope.keys.share.map_or(1, |(_, count)| usize::from(count));
        let entries = limit * shares * usize::from(scope.bucket.n) / scope.ring.layout().members().len().max(1);
        let bytes = u32::try_from(entries * ENTRY_BYTES).ok().filter(|_| scope.keys.prefix.is_empty());
        Wanted::Entries { after: self.positions(), bytes: bytes.unwrap_or(u32::MAX).max(4096), wait_ms: 0 }
    }

    /// What the proof of this cursor needs from each member.
    pub fn wanted_proof(&self) -> Wanted {
        Wanted::Proof(self.witnesses.values().map(|witness| witness.log).collect())
    }

    fn positions(&self) -> Vec<(LogId, u64)> {
        self.logs.iter().map(|(log, progress)| (*log, progress.read)).collect()
    }

    pub(super) fn read(&self, log: LogId) -> Option<u64> {
        self.logs.get(&log).map(|progress| progress.read)
    }

    /// Notes that all entries of a log up to `position` are reported.
    pub(super) fn advance(&mut self, log: &LogEnd, position: u64, now: u32) {
        let progress = self.logs.entry(log.id).or_default();
        let covered = (progress.read - progress.doubtful).max(position.min(log.complete));
        let read = progress.read.max(position);
        *progress = Progress { read, doubtful: read - covered, seen: now };
    }

    /// Whether the watch has reported the state of an entry already.
    pub(super) fn covers(&self, arrival: Arrival) -> bool {
        let is_covered = |dot: FeedDot| self.logs.get(&dot.log).map(|log| dot.position <= log.read - log.doubtful);
        match arrival {
            Arrival::Own => false,
            _ if failpoints::is_planted(PlantedBug::TrustTheFirstLog) => true,
            // A hint may be of any age, so the horizon says nothing about a pushed record.
            Arrival::Pushed(dot) => is_covered(dot).unwrap_or(false),
            Arrival::Pulled(Some(dot)) => {
                is_covered(dot).unwrap_or(dot.time.is_verified && dot.time.seconds < self.horizon)
            }
            Arrival::Pulled(None) => self.has_all_unlogged,
        }
    }

    /// Drops the logs that have ended before the horizon, and then the oldest ones while there are too many.
    pub(super) fn prune(&mut self, newest: &BTreeMap<NodeId, LogId>, members: usize) {
        let ended = self.logs.iter().filter(|(log, _)| newest.values().all(|newest| newest != *log));
        let mut ended: Vec<_> = ended.map(|(log, progress)| (progress.seen, *log)).collect();
        ended.sort_unstable();
        for (seen, log) in ended {
            if seen < self.horizon || self.logs.len() > members + ENDED_LOGS_MAX {
                self.logs.remove(&log);
            }
        }
    }
}

pub(super) fn stale(cause: &str) -> RequestError {
    RequestError::StaleCursor { cause: cause.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::BucketId;

    #[test]
    fn a_cursor_of_thirty_busy_nodes_has_under_1500_bytes() {
        let time = 1_800_000_000;
        let logs = (0..30).map(|node| (LogId(u64::MAX - node), Progress { read: 1 << 40, doubtful: 0, seen: time }));
        let cursor = Cursor {
            feed: FeedId { bucket: BucketId(u32::MAX), nonce: u64::MAX, lineage: u64::MAX, was_restored: true },
            cluster: u64::MAX,
            keys: u64::MAX,
            time,
            began: time,
            horizon: time,
            has_all_unlogged: true,
            is_caught_up: true,
            unread: None,
            reads_logs_first: false,
            logs: logs.collect(),
            witnesses: (0..30).map(|node| (NodeId(node), Witness { log: LogId(u64::MAX), last: 1 << 40 })).collect(),
            kept_from: time,
        };
        let len = cursor.seal(&ContextSecret::new([7; 16])).len();
        assert!(len < 1500, "{len}");
    }
}
