//! One page of a watch: the keys to report from the members' excerpts, and the cursor after these keys.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::block::{Arrival, Entry};
use super::cursor::Cursor;
use super::excerpt::Excerpt;
use super::merge::{LogReader, Merge};
use super::scope::Scope;
use crate::failpoints::{self, PlantedBug};
use crate::layout::Phase;
use crate::message::client::{Event, EventKind, Got, RequestError};
use crate::node::NodeId;
use crate::version::{Context, LogId};

/// The replies of the members for one page.
#[derive(Debug)]
pub struct Excerpts<'a> {
    pub scope: &'a Scope,
    pub by_member: BTreeMap<NodeId, Excerpt>,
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
    /// The index of each key in `changed`.
    index_of: BTreeMap<Bytes, usize>,
}

/// A key to report.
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
    /// Whether the logged writes are gone for good, as after corruption. Call this when a get has asked `asked` owners,
    /// and none had the writes. They are gone if the get has asked all owners, and only owners have logged them.
    pub fn is_lost(&self, scope: &Scope, asked: u8) -> bool {
        let target = scope.ring.target(&scope.bucket, &self.key);
        let readers = target.readers();
        usize::from(asked) >= readers.len() && self.sources.iter().all(|source| readers.contains(source))
    }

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
        Self { changed: Vec::new(), cursor: cursor.clone(), index_of: BTreeMap::new() }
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
        if !failpoints::is_planted(PlantedBug::ReportWithoutTheWrite) {
            // The get for the event must return this entry's version of the record, or a newer one.
            changed.context.join_outline(&entry.outline);
        }
        changed.has_expired = entry.has_expired;
        if !changed.sources.contains(&source) {
            changed.sources.push(source);
        }
        true
    }
}

impl Excerpts<'_> {
    /// Checks that a majority of the owners of each watched partition has replied. A reply does not count if the owner
    /// is still rebuilding the partition, or is so far ahead in a layout change that writes may no longer reach it.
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
                if let Some(Excerpt { reply, .. }) = self.by_member.get(reader)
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

    /// Whether every member has replied, with all its data, and no data is on its way to a new owner.
    fn are_complete(&self) -> bool {
        let layout = self.scope.ring.layout();
        let is_settled = |Excerpt { reply, .. }: &Excerpt| reply.view == layout.view() && reply.lacking.is_empty();
        layout.view().phase == Phase::Stable
            && layout.members().iter().all(|member| self.by_member.get(&member.node).is_some_and(is_settled))
    }

    /// Moves a new cursor to the ends of the logs, so that the watch reports all later writes. With `reads_all`, the
    /// watch first reports the existing keys in an initial scan.
    pub fn begin(&self, cursor: &mut Cursor, reads_all: bool) {
        for excerpt in self.by_member.values() {
            excerpt.advance(cursor, 0, self.now);
        }
        cursor.unread = if reads_all { Some(Bytes::new()) } else { None };
        cursor.has_all_unlogged = self.are_complete();
        cursor.horizon = if self.are_complete() { self.now.saturating_sub(self.grace) } else { 0 };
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

    /// A page of the initial scan, from the stored key `from` on.
    fn page_of_records(&self, cursor: &Cursor, from: &Bytes, limit: usize) -> Page {
        let mut page = Page::after(cursor);
        // The page ends at the lowest key at which any member has stopped reading. If no member has stopped early, the
        // page ends after the requested partitions.
        let partial = self.by_member.values().filter(|excerpt| !excerpt.reply.is_whole);
        let first_stop = partial.map(|excerpt| excerpt.reply.rest.clone()).min();
        let mut rest = first_stop.or(self.scope.records_from(from, limit).rest);
        let mut entries = Vec::new();
        for (member, excerpt) in &self.by_member {
            entries.extend(excerpt.entries.iter().map(|entry| (self.scope.stored(&entry.key), *member, entry)));
        }
        entries.sort_by(|(one_key, ..), (other_key, ..)| one_key.cmp(other_key));
        for (stored, member, entry) in entries {
            if rest.as_ref().is_some_and(|rest| stored >= rest) {
                break;
            }
            if !page.add(member, entry, limit) {
                rest = Some(stored);
                break;
            }
        }
        // After a quarter of the retention the scan pauses to read the logs, well before they are trimmed.
        let age_ms = u64::from(self.now.saturating_sub(cursor.time)) * 1000;
        page.cursor.reads_logs_first = age_ms > self.scope.bucket.feed_retention_ms / 4;
        page.cursor.unread = rest;
        if !self.are_complete() {
            // A silent member may be the only one with some state, so its whole log is read when it is back.
            page.cursor.logs.retain(|log, _| self.has_reply_from_store_of(*log));
            page.cursor.horizon = 0;
            page.cursor.has_all_unlogged = false;
        }
        page
    }

    /// Whether the store that wrote a log is among the replying members.
    pub(super) fn has_reply_from_store_of(&self, log: LogId) -> bool {
        self.by_member.values().any(|excerpt| excerpt.reply.current.store() == log.store())
    }

    /// A page from the members' change logs. It skips the entries whose changes were reported from another log.
    fn page_of_entries(&self, cursor: &Cursor, limit: usize, may_wait: bool) -> Page {
        let mut page = Page::after(cursor);
        for excerpt in self.by_member.values() {
            // Skip to the excerpt's first entry: the positions before that entry have no watched key.
            excerpt.advance(&mut page.cursor, 0, self.now);
        }
        let are_whole = self.by_member.values().all(|excerpt| excerpt.reply.is_whole);
        let allows_duplicates = are_whole && !may_wait;
        let mut merge = Merge::new(&self.by_member);
        let mut is_full = false;
        while let Some(log) = merge.next_log(&page.cursor, allows_duplicates) {
            let entry = &log.unread()[0];
            if !page.cursor.covers(entry.arrival) && !page.add(log.member, entry, limit) {
                is_full = true;
                break;
            }
            log.next += 1;
            log.excerpt.advance(&mut page.cursor, log.next, self.now);
        }
        let has_read_logs = are_whole && !is_full;
        if has_read_logs {
            page.cursor.reads_logs_first = false;
        }
        page.cursor.is_caught_up = has_read_logs && cursor.unread.is_none();
        self.advance_time(&mut page.cursor, &merge.logs);
        self.prune(&mut page.cursor);
        page
    }

    /// Advances the cursor's time to the time up to which all `logs` were read. The horizon follows only if the watch
    /// has caught up, and every member has replied with all its data.
    fn advance_time(&self, cursor: &mut Cursor, logs: &[LogReader<'_>]) {
        let earliest = logs.iter().map(|log| log.excerpt.time_read_up_to(log.next)).min();
        let reached = earliest.unwrap_or(0).min(self.now);
        cursor.time = cursor.time.max(reached);
        if !cursor.is_caught_up || !self.are_complete() {
            return;
        }
        // The horizon waits for the unread entries from anti-entropy and transfers. Their changes may be of any age, so
        // a later horizon could skip a change whose original log is gone.
        let mut unread = logs.iter().flat_map(LogReader::unread);
        if !unread.any(|entry| matches!(entry.arrival, Arrival::Pulled(_))) {
            cursor.horizon = cursor.horizon.max(reached.saturating_sub(self.grace));
        }
    }

    /// Drops old logs from a cursor. For each replying member, the cursor keeps the log in which the next read resumes.
    fn prune(&self, cursor: &mut Cursor) {
        let mut newest = BTreeMap::new();
        for (member, excerpt) in &self.by_member {
            if let Some(log) = excerpt.reply.logs.iter().rfind(|log| cursor.read(log.id).is_some()) {
                newest.insert(*member, log.id);
            }
        }
        cursor.prune(&newest, self.scope.ring.layout().members().len());
    }
}
