//! The cursor of a watch: the position that the watch has reached in each change log, like a version vector.
//!
//! - A cursor *covers* a change that the watch need not report again.
//! - Its *horizon* is a time before which all logged changes were reported. The cursor can therefore forget the logs
//!   that ended earlier, and stays small.
//! - Its *witnesses* are the ends of the members' logs, by which `proof.rs` detects a rollback.
//!
//! Every owner logs each change. The owner that made the change has the *original* entry, and the other owners' entries
//! carry its log and position, the *feed dot*.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::block::Arrival;
use super::retention::skip_logs_ms;
use super::scope::Scope;
use crate::failpoints::{self, PlantedBug};
use crate::feed::messages::{FeedId, LogEnd, Wanted};
use crate::gossip::failure::Ranking;
use crate::message::client::{RequestError, Watch};
use crate::message::{Message, decode, encode};
use crate::node::NodeId;
use crate::version::{ContextSecret, FeedDot, LogId};

/// The most logs that a cursor tracks besides one for each member. The changes in a dropped log may be reported again.
const ENDED_LOGS_MAX: usize = 64;

/// The typical bytes of an entry, from which a read is sized.
const ENTRY_BYTES: usize = 80;

/// The fewest bytes of entries that a page requests from a member.
const READ_BYTES_MIN: u32 = 4096;

/// How far the start of a watch may lie in the future before a node distrusts that time.
const START_AHEAD_SECONDS_MAX: u64 = 60;

/// How far a watch has read each change log. The client holds the cursor, and may send it to any node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    feed: FeedId,
    cluster: u64,
    /// The hash of the watched keys.
    keys: u64,
    /// The time in seconds since 1970 up to which the logs were read. The retention counts from this time.
    pub(super) time: u32,
    /// The start of the watch, in seconds since 1970.
    pub(super) began: u32,
    /// The watch has reported every change that any owner logged before this time, in seconds since 1970.
    pub(super) horizon: u32,
    /// Whether every member replied at the start of the watch and throughout its initial scan. If so, the watch has
    /// missed no record that predates the feed, and can ignore the entry that repair logs when it copies such a record.
    pub(super) has_all_unlogged: bool,
    /// Whether the initial scan is over, and the last page has read the logs without reaching a size limit.
    pub is_caught_up: bool,
    /// The stored key at which the initial scan of all keys continues; `None` after the scan.
    pub(super) unread: Option<Bytes>,
    /// Whether the initial scan pauses to catch up with the logs, which would otherwise be trimmed during a long scan.
    pub(super) reads_logs_first: bool,
    pub(super) logs: BTreeMap<LogId, LogProgress>,
    /// Where each member's newest log ended when the watch last reported events. `proof.rs` detects a rollback by
    /// checking that the logs still reach these positions.
    pub(super) witnesses: BTreeMap<NodeId, Witness>,
    /// A copy of the feed's `kept_from` as of the cursor's last check, in seconds since 1970. When the retention is
    /// raised, `kept_from` records how far back the old retention reached. Earlier tombstones may be purged, so earlier
    /// cursors are stale.
    ///
    /// The copy ensures that a cursor is checked only once for each raise. Otherwise a `kept_from` in the future, set
    /// by fast clocks, would make even new cursors stale.
    kept_from: u32,
    /// For a watch with `from_now` that began without some member: the time in seconds since 1970 before which that
    /// member's entries predate the watch.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub(super) ignores_before: Option<u32>,
}

/// When a step of a watch treats a member that is up as if it were down, provided that the other members are enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Skip {
    Never,
    /// For the start and the pages of an initial scan. The watch must later read a skipped member's logs from their
    /// start, which costs more than a wait for one stall.
    IfLastinglySick,
    IfUnhealthy,
}

impl Skip {
    pub fn applies_to(self, member: NodeId, ranking: &Ranking) -> bool {
        match self {
            Self::Never => false,
            Self::IfLastinglySick => ranking.slow_since.contains_key(&member),
            Self::IfUnhealthy => !ranking.is_healthy(member),
        }
    }
}

/// The end of a member's log at the time of a reply. A log that later ends before its witness was rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Witness {
    pub(super) log: LogId,
    pub(super) last: u64,
}

/// Marks a log of which a watch with `from_now` has read only entries that predate it.
pub(super) const BEFORE_START: u32 = 0;

/// How far a watch has read one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogProgress {
    pub(super) read: u64,
    /// The number of positions before `read` whose entries a crash may have lost.
    pub(super) doubtful: u64,
    /// The last time that a member's reply mentioned this log, in seconds since 1970; or [`BEFORE_START`].
    pub(super) seen: u32,
    /// The position up to which a watch with `from_now` has ignored the entries for their times, and the time until which
    /// it expects their copies. Needs cluster version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    ignored: Option<(u64, u32)>,
}

impl LogProgress {
    /// The position up to which the watch has read the log without gaps. The `doubtful` positions after it don't count,
    /// since a crash may have lost their entries.
    fn covered(&self) -> u64 {
        self.read - self.doubtful
    }
}

impl Cursor {
    /// A cursor before all entries. `cluster` tells apart clusters that share the same secret.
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
            ignores_before: None,
        }
    }

    /// Encodes the cursor for its client, who can't alter it without the cluster's `secret`.
    pub fn seal(&self, secret: &ContextSecret) -> Bytes {
        secret.seal_cursor(&encode(self))
    }

    fn unseal(sealed: &[u8], secret: &ContextSecret) -> Option<Self> {
        let plain = secret.open_cursor(sealed).ok()?;
        decode(Watch::KIND, &plain).ok()
    }

    /// Decodes a client's cursor, and checks it against `self`, a new cursor for the same request. Fails with
    /// `StaleCursor` if the client's cursor is damaged, belongs to another watch, or is older than the retention.
    pub fn open(self, sealed: &[u8], secret: &ContextSecret, scope: &Scope) -> Result<Self, RequestError> {
        let mut cursor = match Self::unseal(sealed, secret) {
            Some(cursor) if cursor.cluster == self.cluster => cursor,
            _ => return Err(stale("is damaged, or comes from another cluster or an earlier cluster secret")),
        };
        if cursor.keys != self.keys {
            return Err(stale("belongs to a watch of another key, prefix or share"));
        }
        cursor.check(scope)?;
        let now = self.time;
        let age = now.saturating_sub(cursor.time);
        let retention = scope.bucket.log_retention_ms() / 1000;
        if u64::from(age) > retention {
            return Err(stale(&format!("is {age} s old, and the feed's retention is {retention} s")));
        }
        // A longer retention must not revive an expired cursor: tombstones from before `kept_from` may be purged.
        let was_retention_raised = cursor.kept_from != self.kept_from;
        if was_retention_raised && cursor.time < self.kept_from {
            let excess = self.kept_from - cursor.time;
            return Err(stale(&format!(
                "was {excess} s older than the feed's retention when the retention was raised"
            )));
        }
        cursor.kept_from = self.kept_from;
        // The cursor's times lie in the future if the cluster's clocks were set back since. Such times would make the
        // watch skip changes, so they are lowered or reset.
        cursor.time = cursor.time.min(now);
        let seconds_ahead = u64::from(cursor.began.saturating_sub(now));
        if seconds_ahead > retention.min(START_AHEAD_SECONDS_MAX) {
            cursor.began = 0;
        }
        if cursor.horizon > now {
            cursor.horizon = 0;
        }
        if cursor.ignores_before > Some(now) {
            cursor.ignores_before = None;
        }
        Ok(cursor)
    }

    pub fn check(&self, scope: &Scope) -> Result<(), RequestError> {
        if self.feed == scope.feed {
            Ok(())
        } else if self.feed.bucket != scope.feed.bucket {
            Err(stale("belongs to another bucket, or is from before a truncation"))
        } else {
            Err(stale("is from before a restore, a forced commit, or a time without the feed"))
        }
    }

    /// Makes an initial scan pause until the watch has caught up with the logs.
    pub fn pause_scan(&mut self) {
        self.reads_logs_first = self.unread.is_some();
    }

    /// Whether the initial scan has not ended.
    pub fn has_unread_keys(&self) -> bool {
        self.unread.is_some()
    }

    /// Whether the next page belongs to the initial scan of all keys.
    pub fn is_reading_all(&self) -> bool {
        self.next_record().is_some()
    }

    /// The stored key at which the next page continues the initial scan; `None` if the page comes from the logs.
    pub(super) fn next_record(&self) -> Option<&Bytes> {
        if self.reads_logs_first { None } else { self.unread.as_ref() }
    }

    /// The request to each member for a page of up to `limit` keys.
    pub fn wanted(&self, scope: &Scope, limit: usize) -> Wanted {
        if let Some(from) = self.next_record() {
            return scope.records_from(from, limit).wanted;
        }
        // Estimate how many entries each member must send to fill the page. If the feed is split among `shares`
        // consumers, only one entry in `shares` is for this watch. Each change is logged by `n` of the members.
        let shares = scope.keys.share.map_or(1, |(_, count)| usize::from(count));
        let entries = limit * shares * usize::from(scope.bucket.n) / scope.ring.layout().members().len().max(1);
        let bytes = if scope.keys.prefix.is_empty() {
            u32::try_from(entries * ENTRY_BYTES).unwrap_or(u32::MAX).max(READ_BYTES_MIN)
        } else {
            // Members don't filter by prefix, so there is no telling how many entries fill the page.
            u32::MAX
        };
        Wanted::Entries { after: self.positions(), bytes, wait_ms: 0 }
    }

    /// The condition under which the next page leaves out a member's log. `now` is in seconds since 1970, and `grace`
    /// is the margin of the horizon in seconds.
    pub fn skip(&self, member: NodeId, scope: &Scope, now: u32, grace: u32) -> Skip {
        let has_position = match self.witnesses.get(&member) {
            Some(witness) => self.logs.keys().any(|log| log.store() == witness.log.store()),
            None => false,
        };
        if !has_position {
            return Skip::IfUnhealthy;
        }
        if self.is_reading_all() {
            return Skip::IfLastinglySick;
        }
        // A member that is up keeps trimming its log, and the cursor would become stale.
        let age_ms = u64::from(now.saturating_sub(self.horizon).saturating_sub(grace)) * 1000;
        if age_ms < skip_logs_ms(scope.bucket.log_retention_ms()) { Skip::IfUnhealthy } else { Skip::Never }
    }

    /// The request to each member for the ends of the logs in which this cursor has witnesses.
    pub fn wanted_proof(&self) -> Wanted {
        Wanted::Proof(self.witnesses.values().map(|witness| witness.log).collect())
    }

    /// For each log, the last position that the watch has read.
    fn positions(&self) -> Vec<(LogId, u64)> {
        self.logs.iter().map(|(log, progress)| (*log, progress.read)).collect()
    }

    /// The position up to which the watch has read a log; `None` if the cursor does not track the log.
    pub(super) fn read(&self, log: LogId) -> Option<u64> {
        self.logs.get(&log).map(|progress| progress.read)
    }

    /// Whether the unread entries of a log were all written after the start of the watch.
    pub(super) fn has_passed_start(&self, log: LogId) -> bool {
        self.logs.get(&log).is_some_and(|progress| progress.seen != BEFORE_START)
    }

    /// Notes that the watch has read a log up to `position`. Positions after `log.complete` stay doubtful: a crash may
    /// have lost their entries, so the other owners' entries for the same changes must still be reported.
    pub(super) fn advance(&mut self, log: &LogEnd, position: u64, now: u32) {
        let progress = self.logs.entry(log.id).or_default();
        let covered = progress.covered().max(position.min(log.complete));
        let read = progress.read.max(position);
        *progress = LogProgress { read, doubtful: read - covered, seen: now, ..*progress };
    }

    /// Notes that the watch has ignored a log up to `position`.
    pub(super) fn ignore(&mut self, log: LogId, (position, until): (u64, u32)) {
        let progress = self.logs.entry(log).or_default();
        if progress.ignored.is_none_or(|(earlier, _)| earlier < position) {
            progress.ignored = Some((position, until));
        }
    }

    /// Whether the watch has ignored an original entry. Its time may be from clocks that were behind, so a copy that
    /// another owner logs after the start of the watch is reported.
    pub(super) fn has_ignored(&self, dot: FeedDot) -> bool {
        let ignored = self.logs.get(&dot.log).and_then(|progress| progress.ignored);
        ignored.is_some_and(|(position, _)| dot.position <= position)
    }

    /// Whether the watch has already reported an entry's change, from the log of another owner.
    pub(super) fn covers(&self, arrival: Arrival) -> bool {
        if failpoints::is_planted(PlantedBug::TrustTheFirstLog) {
            return arrival != Arrival::Own;
        }
        if let Some(dot) = arrival.dot()
            && let Some(progress) = self.logs.get(&dot.log)
        {
            return dot.position <= progress.covered() && !self.has_ignored(dot);
        }
        // The cursor has no position in the log of the original entry.
        match arrival {
            // This entry is the original.
            Arrival::Own => false,
            // From replication, read repair or hinted handoff. A hint may deliver an old write that no owner has logged
            // before, so even a change from before the horizon may be unreported.
            Arrival::Pushed(_) => false,
            // From anti-entropy or a transfer, so another owner has logged the change, and the horizon applies.
            Arrival::Pulled(Some(dot)) => dot.time.is_verified && dot.time.seconds < self.horizon,
            // A record from before the feed was turned on. The watch can skip it if all members took part in the
            // watch's start and initial scan.
            Arrival::Pulled(None) => self.has_all_unlogged,
        }
    }

    /// Keeps the cursor small. Forgets the logs that no reply has listed since the horizon, and then the least recently
    /// listed ones while there are too many for a cluster of `members` nodes. The logs in `newest` always stay, since
    /// the next read of each member resumes there.
    pub(super) fn prune(&mut self, newest: &BTreeMap<NodeId, LogId>, members: usize) {
        let mut ended = Vec::new();
        for (log, progress) in &mut self.logs {
            // Later copies come from transfers, and would be reported as changes.
            progress.ignored.take_if(|(_, until)| *until < self.horizon);
            if !newest.values().any(|newest_log| newest_log == log) {
                // A log stays while the copies of its ignored entries are expected.
                let seen = if progress.ignored.is_some() { BEFORE_START } else { progress.seen };
                ended.push((seen, *log));
            }
        }
        ended.sort_unstable();
        for (seen, log) in ended {
            if seen != BEFORE_START && seen < self.horizon || self.logs.len() > members + ENDED_LOGS_MAX {
                self.logs.remove(&log);
            }
        }
    }
}

/// A `StaleCursor` error. `cause` continues a sentence whose subject is the cursor.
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
        let logs = (0..30)
            .map(|node| (LogId(u64::MAX - node), LogProgress { read: 1 << 40, seen: time, ..LogProgress::default() }));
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
            ignores_before: Some(time),
        };
        let len = cursor.seal(&ContextSecret::new([7; 16])).len();
        assert!(len < 1500, "{len}");
    }

    #[test]
    fn a_log_in_which_the_cursor_has_a_position_is_skipped_only_shortly_after_all_logs_were_read() {
        // The retention is 60 s.
        let scope = Scope::example(3);
        let mut cursor = Cursor::new(&scope, 1, 1000);
        let (read, unread) = (NodeId(1), NodeId(2));
        cursor.horizon = 900;
        cursor.advance(&LogEnd { id: LogId(7), complete: 256, last: 256 }, 256, 1000);
        cursor.witnesses.insert(read, Witness { log: LogId(7), last: 256 });
        assert_eq!(cursor.skip(read, &scope, 1014, 100), Skip::IfUnhealthy);
        assert_eq!(cursor.skip(read, &scope, 1015, 100), Skip::Never);
        assert_eq!(cursor.skip(unread, &scope, 1015, 100), Skip::IfUnhealthy);
        cursor.unread = Some(Bytes::new());
        assert_eq!(cursor.skip(read, &scope, 1000, 100), Skip::IfLastinglySick);
        assert_eq!(cursor.skip(unread, &scope, 1000, 100), Skip::IfUnhealthy);
    }
}
