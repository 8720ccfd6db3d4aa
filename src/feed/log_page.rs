//! A *log page*: the change log entries that one member has sent for a watch.
//!
//! A member begins a new log at each start, so its reply may span several logs, oldest first. Entries come in *blocks*.
//! A block that has outlived the retention is *trimmed*: only the time at which it was written is left.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::block::{self, Arrival, Entry, EntryPosition};
use super::cursor::{BEFORE_START, Cursor, stale};
use super::scope::Scope;
use crate::feed::messages::Changes;
use crate::message::client::RequestError;
use crate::message::hello::VERSION_OF_2_0;
use crate::version::FeedDot;

/// The part of one member's change log that follows a cursor.
#[derive(Clone, Debug)]
pub struct LogPage {
    /// The member's reply, without its blocks.
    pub(super) reply: Changes,
    /// The entries of the watched keys after the cursor. Those of a log are in the order of their positions.
    pub(super) entries: Vec<Entry>,
    /// Whether the reply was cut short among the entries that predate a watch with `from_now`.
    pub(super) ends_before_start: bool,
    /// The last of the original entries among these, by the index of its log, and the time until which its copy is expected.
    pub(super) ignored: BTreeMap<u32, (u64, u32)>,
}

impl LogPage {
    /// Decodes a member's reply, and keeps the entries of watched keys that the cursor has not read. Fails with
    /// `StaleCursor` if the member has trimmed entries that the watch still needs.
    pub fn of(mut reply: Changes, scope: &Scope, cursor: &Cursor) -> Result<Self, RequestError> {
        // The reply begins with the log in which the watch has stopped, and its first block may be partly read.
        let resumed_at = reply.logs.first().and_then(|log| cursor.read(log.id));
        let last_read = EntryPosition { log_index: 0, position: resumed_at.unwrap_or(0) };
        let reported_until = cursor.began.max(cursor.horizon);
        // Only the first entries of a member can predate the watch. Later ones with an early time are from wrong clocks.
        let has_passed_start = reply.logs.first().is_some_and(|log| cursor.has_passed_start(log.id));
        let (mut entries, mut ignores_before) = (Vec::new(), cursor.ignores_before.filter(|_| !has_passed_start));
        let (mut ignored, retention) = (BTreeMap::new(), (scope.bucket.log_retention_ms() / 1000) as u32);
        for (log_index, last, block) in std::mem::take(&mut reply.blocks) {
            let trimmed_time = block::time_if_trimmed(&block);
            // Skip a trimmed block that had nothing left to report: it predates the watch (`began`), or the time up to
            // which the changes of *all* members were reported (`horizon`). Such blocks come from a member that missed
            // the start of the watch, or rejoined with its old store. A time of zero is unknown, and proves nothing.
            if trimmed_time.is_some_and(|time| time != 0 && time < reported_until) {
                continue;
            }
            let decoded = block::read(log_index, last, block, |entry| {
                // A time of zero is unknown.
                let predates_watch = entry.time != 0 && Some(entry.time) < ignores_before;
                if predates_watch && entry.arrival == Arrival::Own && scope.ring.active_version() >= VERSION_OF_2_0 {
                    ignored
                        .insert(log_index, (entry.at.position, reply.time.max(cursor.time).saturating_add(retention)));
                }
                if entry.time != 0 && !predates_watch {
                    ignores_before = None;
                }
                if entry.at > last_read && !predates_watch && scope.contains(&entry.key) {
                    entries.push(entry);
                }
            });
            // `decoded` is `None` for a trimmed or malformed block. That means missed changes in two cases:
            // - The watch resumes from a position in this member's log, and so needs every later block.
            // - The block is trimmed, and no older than `cursor.time`, up to which the watch has read the logs of the
            //   members that replied. Those members have supplied the changes of older blocks.
            let is_needed = resumed_at.is_some() || trimmed_time.is_some_and(|time| time >= cursor.time);
            if decoded.is_none() && is_needed {
                return Err(stale("is older than the change log of a node"));
            }
        }
        Ok(Self { ends_before_start: ignores_before.is_some() && !reply.is_whole, reply, entries, ignored })
    }

    /// The member's reply, without its blocks.
    pub fn reply(&self) -> &Changes {
        &self.reply
    }

    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.entries.iter().map(|entry| &entry.key)
    }

    /// Completes a page of the initial scan that confirms another: takes the entries that its reply has confirmed, and
    /// ends no later than the other.
    pub fn adopt(&mut self, first: &Self, has_confirmed: impl Fn(&Changes, &Bytes) -> bool) {
        for entry in &first.entries {
            if has_confirmed(&self.reply, &entry.key) {
                self.entries.push(entry.clone());
            }
        }
        if !first.reply.is_whole && (self.reply.is_whole || first.reply.rest < self.reply.rest) {
            (self.reply.is_whole, self.reply.rest) = (false, first.reply.rest.clone());
        }
    }

    /// Marks this member's logs as read in `cursor`, up to but excluding `self.entries[first_unread]`. If there is no
    /// such entry, all logs of the reply are marked as read to their ends. `now` is in seconds since 1970.
    pub(super) fn advance(&self, cursor: &mut Cursor, first_unread: usize, now: u32) {
        let next_entry = self.entries.get(first_unread);
        let now = if self.ends_before_start { BEFORE_START } else { now };
        for (log_index, log) in self.reply.logs.iter().enumerate() {
            if let Some(ignored) = self.ignored.get(&(log_index as u32)) {
                cursor.ignore(log.id, *ignored);
            }
            if let Some(entry) = next_entry
                && entry.at.log_index as usize == log_index
            {
                cursor.advance(log, entry.at.position - 1, now);
                return;
            }
            cursor.advance(log, log.last, now);
        }
    }

    /// The time up to which a watch has read this member's log, if `next` is the index of its first unread entry. In
    /// seconds since 1970, or zero if unknown.
    pub(super) fn time_read_up_to(&self, next: usize) -> u32 {
        match self.entries.get(next) {
            Some(entry) => entry.time,
            // All entries are read. A reply that was cut short reaches only as far as its last entry.
            None if self.reply.is_whole => self.reply.time,
            None => self.entries.last().map_or(0, |entry| entry.time),
        }
    }

    /// Whether the watch can expect this member to send the entry at `dot` (a log and a position), in this page or a
    /// later one. If so, the watch can hold back the other owners' entries for the same change.
    pub(super) fn will_report(&self, dot: FeedDot) -> bool {
        let reply = &self.reply;
        if reply.current == dot.log {
            return true;
        }
        match reply.logs.iter().find(|log| log.id == dot.log) {
            // A crash may have lost the entries after `complete`.
            Some(ended_log) => dot.position <= ended_log.complete,
            // A partial read may not have reached the dot's log yet.
            None => !reply.is_whole && reply.current.store() == dot.log.store(),
        }
    }
}

#[cfg(test)]
impl Changes {
    pub(super) fn example(scope: &Scope, log: super::messages::LogEnd, blocks: Vec<(u32, u64, Bytes)>) -> Self {
        Self {
            view: scope.ring.layout().view(),
            lacking: Vec::new(),
            time: 106,
            current: log.id,
            logs: vec![log],
            blocks,
            rest: Bytes::new(),
            is_whole: true,
            known: Vec::new(),
            sums: Vec::new(),
            records: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::messages::LogEnd;
    use crate::version::LogId;

    /// Whether a cursor with the horizon 85 survives that the next block of a log, written at `time`, is trimmed.
    fn survives_trim(time: u32) -> bool {
        let scope = Scope::example(1);
        let log = LogEnd { id: LogId(7), complete: 900, last: 900 };
        let mut cursor = Cursor::new(&scope, 1, 20);
        cursor.time = 95;
        cursor.horizon = 85;
        cursor.advance(&log, 300, 95);
        let blocks = vec![(0, 600, Bytes::copy_from_slice(&time.to_be_bytes()))];
        LogPage::of(Changes::example(&scope, log, blocks), &scope, &cursor).is_ok()
    }

    /// The times of the entries that a watch from the time 50 takes from each reply of a member that has missed its start.
    fn times_taken(replies: &[&[u32]]) -> Vec<u32> {
        let scope = Scope::example(1);
        let (mut cursor, mut last, mut taken) = (Cursor::new(&scope, 1, 50), 0, Vec::new());
        (cursor.ignores_before, cursor.horizon) = (Some(50), 50);
        for times in replies {
            let mut blocks = Vec::new();
            for time in *times {
                last += block::POSITIONS;
                // The header, and an entry of the key `k` without an outline.
                let block = [&[0; 4][..], &time.to_be_bytes(), &[0, 0, 0, 0, 1, b'k', 0, 0, 0, 0]].concat();
                blocks.push((0, last, block.into()));
            }
            let log = LogEnd { id: LogId(7), complete: last, last };
            let page =
                LogPage::of(Changes { is_whole: false, ..Changes::example(&scope, log, blocks) }, &scope, &cursor)
                    .unwrap();
            page.advance(&mut cursor, page.entries.len(), 60);
            // The member misses a page.
            cursor.prune(&Default::default(), 3);
            taken.extend(page.entries.iter().map(|entry| entry.time));
        }
        taken
    }

    #[test]
    fn a_watch_from_now_ignores_early_times_only_at_the_start_of_a_log() {
        assert_eq!(times_taken(&[&[10, 0], &[30, 51, 5], &[6, 52]]), [0, 51, 5, 6, 52]);
    }

    #[test]
    fn a_trimmed_block_ends_a_watch_unless_it_is_from_before_the_horizon() {
        let unverified = 0;
        assert_eq!([45, 84, 85, unverified].map(survives_trim), [true, true, false, false]);
    }
}
