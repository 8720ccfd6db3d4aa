//! One page of a watch: the keys to report from the members' log pages, and the cursor after these keys.
//!
//! A *page* is one reply to the client. Its keys come from the members' change logs or, during the *initial scan* of
//! all existing keys, from their records. A *log page* is what one member has sent for the page. Every owner logs each
//! change, and the owner that made the change has the *original* entry. A cursor's *horizon* is a time before which all
//! logged changes were reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::block::{Arrival, Entry};
use super::cursor::Cursor;
use super::log_page::LogPage;
use super::merge::{LogReader, Merge};
use super::scope::Scope;
use crate::gossip::failure::Ranking;
use crate::message::client::{Event, EventKind, Got, RequestError};
use crate::node::NodeId;
use crate::ring::layout::Phase;
use crate::version::{Context, LogId};

/// The replies of the members for one page.
#[derive(Debug)]
pub struct Excerpts<'a> {
    pub scope: &'a Scope,
    pub by_member: BTreeMap<NodeId, LogPage>,
    /// No log waits for the original entries of a member that is not healthy.
    pub ranking: Arc<Ranking>,
    /// The verified time in seconds since 1970.
    pub now: u32,
    /// The seconds by which a cursor's horizon (see `cursor.rs`) stays behind the time up to which the logs were read.
    /// This margin allows for records in flight and for clock offsets.
    pub grace: u32,
}

/// The keys to report in one reply, and the cursor after these keys.
#[derive(Debug)]
pub struct Page {
    pub changed: Vec<Changed>,
    pub cursor: Cursor,
    /// The members whose original entries must arrive before the watch reads on in some other log.
    pub awaited: Vec<NodeId>,
    /// The index of each key in `changed`.
    index_of: BTreeMap<Bytes, usize>,
}

#[derive(Clone, Debug, Default)]
pub struct Changed {
    pub key: Bytes,
    /// The writes that the key's event must reflect.
    pub context: Context,
    /// The members that have logged these writes.
    pub sources: Vec<NodeId>,
    /// Whether the key's last entry tells of an expired value. A key without values is then reported as expired.
    has_expired: bool,
}

impl Changed {
    /// Whether the logged writes of this key are permanently lost, as after corruption, so the watch must not wait
    /// for them. Call this after a get has failed to find the writes. `asked` is the number of owners that the get
    /// asked.
    pub fn is_lost(&self, scope: &Scope, asked: u8) -> bool {
        let target = scope.ring.target(&scope.bucket, &self.key);
        let readers = target.readers();
        let has_asked_all_owners = usize::from(asked) >= readers.len();
        // Any other member that has logged the writes, such as a former owner, may still hand them over.
        let only_owners_have_logged = self.sources.iter().all(|source| readers.contains(source));
        has_asked_all_owners && only_owners_have_logged
    }

    /// The event for this key. `state` is the result of the key's quorum get.
    pub fn into_event(self, state: Got) -> Event {
        let kind = if !state.values.is_empty() {
            EventKind::Put
        } else if self.has_expired {
            EventKind::Expire
        } else {
            EventKind::Delete
        };
        Event { key: self.key, kind, state }
    }
}

impl Page {
    fn after(cursor: &Cursor) -> Self {
        Self { changed: Vec::new(), cursor: cursor.clone(), awaited: Vec::new(), index_of: BTreeMap::new() }
    }

    /// Adds an entry from the log of the member `source`. All entries of one key merge into one [`Changed`], so the key
    /// gets one event. Returns false if the entry's key is new and the page already has `limit` keys.
    fn add(&mut self, source: NodeId, entry: &Entry, limit: usize) -> bool {
        // A new key gets the index after the last key.
        let index = *self.index_of.entry(entry.key.clone()).or_insert(self.changed.len());
        if index >= limit {
            return false;
        }
        if index == self.changed.len() {
            self.changed.push(Changed { key: entry.key.clone(), ..Changed::default() });
        }
        let changed = &mut self.changed[index];
        // The get for the event must return this entry's version of the record, or a newer one.
        changed.context.join_outline(&entry.outline);
        changed.has_expired = entry.has_expired;
        if !changed.sources.contains(&source) {
            changed.sources.push(source);
        }
        true
    }
}

impl Excerpts<'_> {
    /// Checks that a majority of the owners of each watched partition has replied. A reply does not count if the owner
    /// is still rebuilding the partition, or reports a newer layout in which writes may go to other owners.
    pub fn check(&self) -> Result<(), RequestError> {
        if self.are_complete() {
            return Ok(());
        }
        let view = self.scope.ring.layout().view();
        for slice in self.scope.slices() {
            let placement = self.scope.ring.placement(slice);
            let owners = placement.readers().len() as u8;
            let required = owners / 2 + 1;
            let mut up = 0;
            for reader in placement.readers().iter() {
                if let Some(LogPage { reply, .. }) = self.by_member.get(reader)
                    && view.counts_for_reads(reply.view)
                    && !reply.lacking.contains(&slice.partition.0)
                {
                    up += 1;
                }
            }
            if up < required {
                return Err(RequestError::OwnersDown { required, up, owners });
            }
        }
        Ok(())
    }

    /// Whether the replies reflect all data of the cluster: no layout change is in progress, and every member has
    /// replied, agrees on the layout, and is rebuilding no partition.
    fn are_complete(&self) -> bool {
        let layout = self.scope.ring.layout();
        let is_settled = |LogPage { reply, .. }: &LogPage| reply.view == layout.view() && reply.lacking.is_empty();
        layout.view().phase == Phase::Stable
            && layout.members().iter().all(|member| self.by_member.get(&member.node).is_some_and(is_settled))
    }

    /// Moves a new cursor to the ends of the logs, so that the watch reports all later writes. With `reads_all`, the
    /// watch first reports the existing keys in an initial scan.
    pub fn begin(&self, cursor: &mut Cursor, reads_all: bool) {
        for log_page in self.by_member.values() {
            // The replies for a new watch have no entries, so this moves the cursor to the end of each log.
            log_page.advance(cursor, 0, self.now);
        }
        // The scan begins at the empty key, which sorts first.
        cursor.unread = if reads_all { Some(Bytes::new()) } else { None };
        // The next two fields let the watch skip old records when repair copies them between owners. That is safe only
        // if the replies reflect all data of the cluster. A horizon of zero skips nothing.
        cursor.has_all_unlogged = self.are_complete();
        cursor.horizon = if self.are_complete() { self.now.saturating_sub(self.grace) } else { 0 };
        if !reads_all && !self.are_complete() {
            // A missing member's logs will be read from their start, but the reader wants no earlier change.
            cursor.horizon = self.now.saturating_sub(self.grace);
            cursor.ignores_before = Some(cursor.horizon);
        }
        self.prune(cursor);
    }

    /// The next page, with up to `limit` keys. A lower limit gives a prefix of the same keys.
    ///
    /// A replica's entry may arrive before the original entry of the same change. If `may_wait` is true, the replica's
    /// entry is left for a later page. Otherwise the change may be reported now, and again when the original arrives.
    pub fn page(&self, cursor: &Cursor, limit: usize, may_wait: bool) -> Page {
        match cursor.next_record() {
            Some(from) => self.page_of_records(cursor, from, limit),
            None => self.page_of_entries(cursor, limit, may_wait),
        }
    }

    /// A page of the initial scan: merges the keys that the members have listed, in storage order from the key `from`,
    /// and takes up to `limit` of them.
    fn page_of_records(&self, cursor: &Cursor, from: &Bytes, limit: usize) -> Page {
        let mut page = Page::after(cursor);
        // The page ends at the lowest key at which any member has stopped reading. If no member has stopped early, the
        // page ends after the requested partitions.
        let partial = self.by_member.values().filter(|log_page| !log_page.reply.is_whole);
        let first_stop = partial.map(|log_page| log_page.reply.rest.clone()).min();
        let after_partitions = self.scope.records_from(from, limit).rest;
        let mut next_page_from = first_stop.or(after_partitions);
        let mut entries = Vec::new();
        for (member, log_page) in &self.by_member {
            entries.extend(log_page.entries.iter().map(|entry| (self.scope.stored(&entry.key), *member, entry)));
        }
        entries.sort_by(|(one_key, ..), (other_key, ..)| one_key.cmp(other_key));
        for (stored_key, member, entry) in entries {
            if next_page_from.as_ref().is_some_and(|page_end| stored_key >= page_end) {
                break;
            }
            if !page.add(member, entry, limit) {
                next_page_from = Some(stored_key);
                break;
            }
        }
        // The logs must not be trimmed before the watch reads them. So a long scan pauses to read the logs whenever the
        // cursor lags by more than a quarter of the retention.
        let age_ms = u64::from(self.now.saturating_sub(cursor.time)) * 1000;
        page.cursor.reads_logs_first = age_ms > self.scope.bucket.log_retention_ms() / 4;
        page.cursor.unread = next_page_from;
        if !self.are_complete() {
            // The scan may have missed a record, such as one that only an unreachable member has. Forget the positions
            // in the logs of such members, so that these logs are later read from their start, and stop skipping the
            // old records that repair copies.
            page.cursor.logs.retain(|log, _| self.has_reply_from_store_of(*log));
            page.cursor.horizon = 0;
            page.cursor.has_all_unlogged = false;
        }
        page
    }

    /// Whether the store that wrote a log is among the replying members.
    pub(super) fn has_reply_from_store_of(&self, log: LogId) -> bool {
        self.by_member.values().any(|log_page| log_page.reply.current.store() == log.store())
    }

    /// A page of up to `limit` keys from the members' change logs. It skips the entries whose changes were reported
    /// from another log. With `may_wait`, a replica's entry whose original has not arrived is left for a later page.
    fn page_of_entries(&self, cursor: &Cursor, limit: usize, may_wait: bool) -> Page {
        let mut page = Page::after(cursor);
        for log_page in self.by_member.values() {
            // Skip to the log page's first entry: the positions before that entry have no watched key.
            log_page.advance(&mut page.cursor, 0, self.now);
        }
        let no_reply_is_truncated = self.by_member.values().all(|log_page| log_page.reply.is_whole);
        // If a replica's entry is reported before its original arrives, the change is reported twice. Allow that only
        // if the caller can't wait and no reply is truncated: the rest of a truncated reply may hold the original.
        let allows_duplicates = no_reply_is_truncated && !may_wait;
        let mut merge = Merge::new(&self.by_member, &self.ranking);
        let mut is_full = false;
        while let Some(log) = merge.next_log(&page.cursor, allows_duplicates) {
            let entry = &log.unread()[0];
            let is_reported = page.cursor.covers(entry.arrival);
            if !is_reported && !page.add(log.member, entry, limit) {
                is_full = true;
                break;
            }
            log.next += 1;
            log.log_page.advance(&mut page.cursor, log.next, self.now);
        }
        page.awaited = merge.awaited_members(&page.cursor);
        let has_read_logs = no_reply_is_truncated && !is_full;
        if has_read_logs {
            // An initial scan that has paused for the logs can resume.
            page.cursor.reads_logs_first = false;
        }
        let is_scan_over = cursor.unread.is_none();
        page.cursor.is_caught_up = has_read_logs && is_scan_over;
        self.advance_time(&mut page.cursor, &merge.logs);
        self.prune(&mut page.cursor);
        page
    }

    /// Advances the cursor's time to the time up to which all `logs` were read. The horizon follows only if the watch
    /// has caught up, and every member has replied with all its data.
    fn advance_time(&self, cursor: &mut Cursor, logs: &[LogReader<'_>]) {
        let earliest = logs.iter().map(|log| log.log_page.time_read_up_to(log.next)).min();
        let reached = earliest.unwrap_or(0).min(self.now);
        cursor.time = cursor.time.max(reached);
        if !cursor.is_caught_up || !self.are_complete() {
            return;
        }
        // Every log is read past the start of the watch, so an earlier time now comes from clocks that were set back.
        cursor.ignores_before = None;
        // An entry from anti-entropy or a transfer (`Pulled`) may be for a change of any age. Don't advance the horizon
        // while such an entry is unread: if the horizon passed the change, the watch could mistake it for already
        // reported.
        let mut unread = logs.iter().flat_map(LogReader::unread);
        if !unread.any(|entry| matches!(entry.arrival, Arrival::Pulled(_))) {
            cursor.horizon = cursor.horizon.max(reached.saturating_sub(self.grace));
        }
    }

    /// Drops old logs from a cursor. For each replying member, the cursor keeps the log in which the next read resumes.
    fn prune(&self, cursor: &mut Cursor) {
        let mut newest = BTreeMap::new();
        for (member, log_page) in &self.by_member {
            if let Some(log) = log_page.reply.logs.iter().rfind(|log| cursor.read(log.id).is_some()) {
                newest.insert(*member, log.id);
            }
        }
        cursor.prune(&newest, self.scope.ring.layout().members().len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::block;
    use crate::feed::messages::{Changes, LogEnd};
    use crate::version::FeedDot;

    /// The next page of a watch, if the logs of the members end with these blocks, each of one entry of the key `k`.
    fn next_page(scope: &Scope, cursor: &Cursor, blocks: &[(u64, u32, Option<FeedDot>)]) -> Page {
        let mut by_member = BTreeMap::new();
        for &(member, time, original) in blocks {
            let mut block = [&[0; 4][..], &time.to_be_bytes(), &[if original.is_some() { 6 } else { 0 }]].concat();
            if let Some(dot) = original {
                dot.write(&mut block);
            }
            block.extend([0, 0, 0, 1, b'k', 0, 0, 0, 0]);
            let log = LogEnd { id: LogId(member), complete: block::POSITIONS, last: block::POSITIONS };
            let reply = Changes::example(scope, log, vec![(0, block::POSITIONS, block.into())]);
            by_member.insert(NodeId(member), LogPage::of(reply, scope, cursor).unwrap());
        }
        Excerpts { scope, by_member, ranking: Arc::default(), now: 60, grace: 0 }.page(cursor, 10, true)
    }

    #[test]
    fn a_watch_from_now_reports_the_late_copy_of_an_original_that_it_has_ignored() {
        let scope = Scope::example(3);
        // Member 1 has missed the start at 50, and logs a change whose time is right, or too early.
        for (time, keys_of_original, keys_of_copy) in [(55, 1, 0), (10, 0, 1)] {
            let mut cursor = Cursor::new(&scope, 1, 50);
            (cursor.ignores_before, cursor.horizon) = (Some(50), 50);
            let first = next_page(&scope, &cursor, &[(1, time, None)]);
            assert_eq!(first.changed.len(), keys_of_original);
            let original = FeedDot { log: LogId(1), position: 1, ..FeedDot::default() };
            let second = next_page(&scope, &first.cursor, &[(1, time, None), (2, 58, Some(original))]);
            assert_eq!(second.changed.len(), keys_of_copy);

            let mut after_the_retention = first.cursor;
            after_the_retention.horizon = 1_000;
            after_the_retention.prune(&BTreeMap::from([(NodeId(1), LogId(1))]), 3);
            assert!(after_the_retention.covers(Arrival::Pulled(Some(original))));
        }
    }
}
