//! The order in which a page takes the entries of the members' logs.
//!
//! Every owner logs each change. The owner that made the change has the *original* entry, and the entries of the other
//! owners refer to the original by its log and position (its *feed dot*). A log *waits* at such an entry until the
//! original is taken. The page can then skip the entry, so the watch reports the change once.
//! The exception is the expiry of a value: each owner logs it as an original, so it may be reported several times.

use std::collections::BTreeMap;

use super::block::Entry;
use super::cursor::Cursor;
use super::log_page::LogPage;
use crate::gossip::failure::Ranking;
use crate::node::NodeId;

pub(super) struct Merge<'a> {
    pub(super) logs: Vec<LogReader<'a>>,
    /// The index of the log from which the last entry was taken.
    last_turn: usize,
}

/// One member's log page, and how far the merge has read it.
pub(super) struct LogReader<'a> {
    pub(super) member: NodeId,
    pub(super) log_page: &'a LogPage,
    /// The index of the first unread entry.
    pub(super) next: usize,
    /// Whether other logs wait for this member's original entries.
    is_awaited: bool,
}

impl<'a> LogReader<'a> {
    pub(super) fn unread(&self) -> &'a [Entry] {
        &self.log_page.entries[self.next..]
    }
}

impl<'a> Merge<'a> {
    pub(super) fn new(excerpts: &'a BTreeMap<NodeId, LogPage>, ranking: &Ranking) -> Self {
        let mut logs = Vec::new();
        for (&member, log_page) in excerpts {
            logs.push(LogReader { member, log_page, next: 0, is_awaited: ranking.is_healthy(member) });
        }
        Self { logs, last_turn: 0 }
    }

    /// The log whose first unread entry comes next; `None` if each log is at its end, or waits for an original entry.
    /// With `allows_duplicates`, a waiting log is chosen as a last resort, and its change may be reported twice.
    pub(super) fn next_log(&mut self, cursor: &Cursor, allows_duplicates: bool) -> Option<&mut LogReader<'a>> {
        self.last_turn = self.choose(cursor, allows_duplicates)?;
        Some(&mut self.logs[self.last_turn])
    }

    /// The members for whose original entries a log waits. A member may be named several times.
    pub(super) fn awaited_members(&self, cursor: &Cursor) -> Vec<NodeId> {
        self.turns().filter_map(|log| self.awaited_log(log, cursor)).map(|log| self.logs[log].member).collect()
    }

    /// The index of the log to read next. The first choice is a log that does not wait, the second a log in a deadlock,
    /// and the last, only with `allows_duplicates`, any log with unread entries.
    fn choose(&self, cursor: &Cursor, allows_duplicates: bool) -> Option<usize> {
        if let Some(ready) = self.turns().find(|log| self.awaited_log(*log, cursor).is_none()) {
            return Some(ready);
        }
        // Shards fill their blocks concurrently, so a log is not strictly in the order of time, and logs may wait for
        // each other. Taking an entry breaks the cycle, at the cost of a possible duplicate.
        if let Some(deadlocked) = self.turns().find_map(|log| self.find_cycle(log, cursor)) {
            return Some(deadlocked);
        }
        if allows_duplicates { self.turns().next() } else { None }
    }

    /// The logs with unread entries in round-robin order, so that a busy log delays no other.
    fn turns(&self) -> impl Iterator<Item = usize> {
        let count = self.logs.len();
        let round_robin = (1..=count).map(move |turn| (self.last_turn + turn) % count);
        round_robin.filter(|log| !self.logs[*log].unread().is_empty())
    }

    /// The index of the log that `log` waits for: the next entry of `log` is a copy, and that log has the original.
    /// `None` if there is nothing to wait for: the change is already reported, the entry refers to no original or an ignored one, or no
    /// healthy member is expected to send the original.
    fn awaited_log(&self, log: usize, cursor: &Cursor) -> Option<usize> {
        let entry = self.logs[log].unread().first()?;
        if cursor.covers(entry.arrival) {
            return None;
        }
        let dot = entry.arrival.dot()?;
        if cursor.has_ignored(dot) {
            return None;
        }
        self.logs.iter().position(|other| other.is_awaited && other.log_page.will_report(dot))
    }

    /// Detects a deadlock: follows the wait-for graph from the log with the index `log`, and returns the index of a log
    /// on a cycle. `None` if the path ends at a log that does not wait.
    fn find_cycle(&self, mut log: usize, cursor: &Cursor) -> Option<usize> {
        // A walk with as many steps as there are logs must have entered a cycle.
        for _ in 0..self.logs.len() {
            log = self.awaited_log(log, cursor)?;
        }
        Some(log)
    }
}
