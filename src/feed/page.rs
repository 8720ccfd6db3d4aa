//! One page of a watch: the keys to report from the members' excerpts, and the cursor after these keys.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::block::{Arrival, Entry};
use super::cursor::Cursor;
use super::excerpt::Excerpt;
use super::scope::Scope;
use crate::failpoints::{self, PlantedBug};
use crate::layout::Phase;
use crate::message::client::{Event, EventKind, Got, RequestError};
use crate::node::NodeId;
use crate::version::Context;

/// The replies of the members for one page.
#[derive(Debug)]
pub struct Excerpts<'a> {
    pub scope: &'a Scope,
    pub of: BTreeMap<NodeId, Excerpt>,
    /// The verified time in seconds since 1970.
    pub now: u32,
    /// The seconds by which the horizon stays behind: records in flight, and the offsets of clocks.
    pub grace: u32,
}

#[derive(Debug)]
pub struct Page {
    pub changed: Vec<Changed>,
    pub cursor: Cursor,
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
    has_expired: bool,
}

impl Changed {
    /// Whether a get that has asked this many owners in vain proves that the logged writes are lost, as to corruption.
    pub fn is_lost(&self, scope: &Scope, asked: u8) -> bool {
        let target = scope.ring.target(&scope.bucket, &self.key);
        let readers = target.readers();
        usize::from(asked) >= readers.len() && self.sources.iter().all(|source| readers.contains(source))
    }

    pub fn into_event(self, state: Got) -> Event {
        let absent = if self.has_expired { EventKind::Expire } else { EventKind::Delete };
        Event { key: self.key, kind: if state.values.is_empty() { absent } else { EventKind::Put }, state }
    }
}

impl Page {
    fn after(cursor: &Cursor) -> Self {
        Self { changed: Vec::new(), cursor: cursor.clone(), index_of: BTreeMap::new() }
    }

    /// Adds the key of an entry, unless the page has `limit` other keys.
    fn add(&mut self, source: NodeId, entry: &Entry, limit: usize) -> bool {
        let index = *self.index_of.entry(entry.key.clone()).or_insert(self.changed.len());
        if index >= limit {
            return false;
        }
        if index == self.changed.len() {
            self.changed.push(Changed { key: entry.key.clone(), ..Changed::default() });
        }
        let changed = &mut self.changed[index];
        if !failpoints::is_planted(PlantedBug::ReportWithoutTheWrite) {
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
    /// Checks that a majority of the owners of each watched partition has replied.
    pub fn check(&self) -> Result<(), RequestError> {
        if self.are_of_all() {
            return Ok(());
        }
        let view = self.scope.ring.layout().view();
        for slice in self.scope.slices() {
            let placement = self.scope.ring.placement(slice);
            let replies = placement.readers().iter().filter_map(|reader| Some(&self.of.get(reader)?.reply));
            let owners = placement.readers().len() as u8;
            let required = owners / 2 + 1;
            let up = replies
                .filter(|reply| view.counts_for_reads(reply.view) && !reply.lacking.contains(&slice.partition.0));
            let up = up.count() as u8;
            if up < required {
                return Err(RequestError::OwnersDown { required, up, owners });
            }
        }
        Ok(())
    }

    /// Whether every member has replied, with all its data, and no data is on its way to a new owner.
    fn are_of_all(&self) -> bool {
        let layout = self.scope.ring.layout();
        let is_settled = |Excerpt { reply, .. }: &Excerpt| reply.view == layout.view() && reply.lacking.is_empty();
        layout.view().phase == Phase::Stable
            && layout.members().iter().all(|member| self.of.get(&member.node).is_some_and(is_settled))
    }

    /// Moves a new cursor to the ends of the logs. All keys are read after this, so no write falls in between.
    pub fn begin(&self, cursor: &mut Cursor, reads_all: bool) {
        self.of.values().for_each(|excerpt| excerpt.advance(cursor, 0, self.now));
        cursor.unread = reads_all.then(Bytes::new);
        cursor.has_all_unlogged = self.are_of_all();
        cursor.horizon = if self.are_of_all() { self.now.saturating_sub(self.grace) } else { 0 };
        self.prune(cursor);
    }

    /// The next `limit` keys. The page for a lower limit has the first keys of this page. Unless it `may_wait`, a page
    /// reports a change twice rather than wait for the log that has the change first.
    pub fn page(&self, cursor: &Cursor, limit: usize, may_wait: bool) -> Page {
        match cursor.next_record() {
            Some(from) => self.page_of_records(cursor, from, limit),
            None => self.page_of_entries(cursor, limit, may_wait),
        }
    }

    fn page_of_records(&self, cursor: &Cursor, from: &Bytes, limit: usize) -> Page {
        let mut page = Page::after(cursor);
        let partial = self.of.values().filter(|excerpt| !excerpt.reply.is_whole);
        let mut rest =
            partial.map(|excerpt| excerpt.reply.rest.clone()).min().or(self.scope.records_from(from, limit).1);
        let entries = self.of.iter().flat_map(|(node, excerpt)| excerpt.entries.iter().map(|entry| (*node, entry)));
        let mut entries: Vec<_> = entries.map(|(node, entry)| (self.scope.stored(&entry.key), node, entry)).collect();
        entries.sort_by(|one, other| one.0.cmp(&other.0));
        for (stored, node, entry) in entries {
            if rest.as_ref().is_none_or(|rest| stored < rest) && !page.add(node, entry, limit) {
                rest = Some(stored);
            }
        }
        let age_ms = u64::from(self.now.saturating_sub(cursor.time)) * 1000;
        page.cursor.reads_logs_first = age_ms > self.scope.bucket.feed_retention_ms / 4;
        page.cursor.unread = rest;
        if !self.are_of_all() {
            // A silent member may be the only one with some state, so its whole log is read when it is back.
            page.cursor.logs.retain(|log, _| self.of.values().any(|own| own.reply.current.store() == log.store()));
            page.cursor.horizon = 0;
            page.cursor.has_all_unlogged = false;
        }
        page
    }

    /// Merges the logs so that the first entry of a state precedes the other owners' entries, which it then covers.
    fn page_of_entries(&self, cursor: &Cursor, limit: usize, may_wait: bool) -> Page {
        let mut page = Page::after(cursor);
        let are_whole = self.of.values().all(|excerpt| excerpt.reply.is_whole);
        let mut next = vec![0; self.of.len()];
        self.of.values().for_each(|excerpt| excerpt.advance(&mut page.cursor, 0, self.now));
        let logs: Vec<_> = self.of.iter().collect();
        let mut is_full = false;
        let mut index = 0;
        while !is_full {
            let head = |log: usize| logs[log].1.entries.get(next[log]);
            let waits_for =
                |log: &usize| self.first_log_of(head(*log).filter(|entry| !page.cursor.covers(entry.arrival))?);
            // Logs take turns, so that a busy log delays no other.
            let mut turns = (1..=logs.len()).map(|turn| (index + turn) % logs.len()).filter(|log| head(*log).is_some());
            let ready = turns.clone().find(|log| waits_for(log).is_none());
            // Shards fill their blocks at the same time, so logs may wait for each other.
            let in_a_cycle = |log| std::iter::successors(Some(log), waits_for).nth(logs.len());
            let Some(at) = ready
                .or_else(|| turns.clone().find_map(in_a_cycle))
                .or_else(|| turns.next().filter(|_| are_whole && !may_wait))
            else {
                break;
            };
            let (node, excerpt) = logs[at];
            let entry = &excerpt.entries[next[at]];
            index = at;
            is_full = !page.cursor.covers(entry.arrival) && !page.add(*node, entry, limit);
            next[index] += usize::from(!is_full);
            excerpt.advance(&mut page.cursor, next[index], self.now);
        }
        page.cursor.reads_logs_first &= !are_whole || is_full;
        page.cursor.is_caught_up = are_whole && !is_full && cursor.unread.is_none();
        self.age(&mut page.cursor, &next);
        page
    }

    /// The index of the member that has logged an entry's state first, if that member is certain to report it.
    fn first_log_of(&self, entry: &Entry) -> Option<usize> {
        let dot = entry.arrival.dot()?;
        self.of.values().position(|Excerpt { reply, .. }| {
            let is_ahead = !reply.is_whole && reply.current.store() == dot.log.store();
            let ended = reply.logs.iter().find(|log| log.id == dot.log);
            reply.current == dot.log || ended.map_or(is_ahead, |log| dot.position <= log.complete)
        })
    }

    /// Advances the time and the horizon of a cursor that has read each excerpt up to its `next` entry.
    fn age(&self, cursor: &mut Cursor, next: &[usize]) {
        let excerpts = || self.of.values().zip(next);
        let reached = excerpts().map(|(excerpt, next)| excerpt.time_before(*next)).min().unwrap_or(0).min(self.now);
        cursor.time = cursor.time.max(reached);
        // A pulled record may be of any age, and the log that had it first may be gone.
        let mut unread = excerpts().flat_map(|(excerpt, next)| &excerpt.entries[*next..]);
        if cursor.is_caught_up && self.are_of_all() && !unread.any(|entry| matches!(entry.arrival, Arrival::Pulled(_)))
        {
            cursor.horizon = cursor.horizon.max(reached.saturating_sub(self.grace));
        }
        self.prune(cursor);
    }

    fn prune(&self, cursor: &mut Cursor) {
        let newest = self.of.iter().filter_map(|(node, excerpt)| {
            Some((*node, excerpt.reply.logs.iter().rfind(|log| cursor.read(log.id).is_some())?.id))
        });
        let newest = newest.collect();
        cursor.prune(&newest, self.scope.ring.layout().members().len());
    }
}
