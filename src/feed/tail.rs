//! A *tail* caches the newest entries of one member's change log. All watches of a bucket on this node share the tail,
//! and long polls to the member extend it.
//!
//! A tail has one *chunk* of entries for each reply to a poll. A member begins a new log at each start, and the tail
//! caches only one log.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use super::block::{self, Entry};
use super::cursor::Cursor;
use super::log_page::LogPage;
use super::scope::Scope;
use crate::feed::messages::{Changes, LogEnd, Wanted};

#[derive(Debug)]
pub struct Tail {
    /// The member's last reply, with only its newest log.
    reply: Changes,
    /// The tail has all entries of that log after this position.
    from: u64,
    chunks: VecDeque<Chunk>,
    bytes: usize,
    /// The bytes that were added since all watches were last woken.
    added: usize,
}

/// The entries of one reply, sorted by key, so that each watch finds its keys by binary search.
#[derive(Debug)]
struct Chunk {
    entries: Vec<Entry>,
    /// The log position that the reply has reached.
    last: u64,
    bytes: usize,
    /// The sequence number of the reply.
    poll: u64,
}

impl Tail {
    /// An empty tail that begins where the newest log of `reply` ends.
    pub fn after(mut reply: Changes) -> Self {
        reply.logs = Vec::from_iter(reply.logs.pop());
        reply.blocks = Vec::new();
        Self { from: reply.logs.first().map_or(0, |log| log.last), reply, chunks: VecDeque::new(), bytes: 0, added: 0 }
    }

    /// The id and end of the cached log; `None` if the member has logged nothing yet.
    fn log(&self) -> Option<&LogEnd> {
        self.reply.logs.first()
    }

    /// The last position that the tail has reached in the member's log.
    fn end(&self) -> u64 {
        self.log().map_or(0, |log| log.last)
    }

    /// The long poll for the next entries.
    pub fn wanted(&self, wait_ms: u32) -> Wanted {
        Wanted::Entries { after: Vec::from_iter(self.log().map(|log| (log.id, log.last))), bytes: u32::MAX, wait_ms }
    }

    /// Appends the member's reply to the long poll from [`Self::wanted`]. `poll` is the reply's sequence number. Old
    /// entries are evicted first, down to `bytes_max`. A reply that does not continue the cached log resets the tail.
    ///
    /// Returns true if all watches must wake, even those whose keys have not changed: after a reset, after a restart of
    /// the member, and each time half of `bytes_max` was added. The last case lets idle watches advance their cursors
    /// before their positions are evicted, which would cause cache misses.
    pub fn extend(&mut self, mut reply: Changes, poll: u64, bytes_max: usize) -> bool {
        let chunk = match Chunk::decode(&mut reply, poll) {
            Some(chunk) if self.is_continued_by(&reply) => chunk,
            _ => {
                *self = Self::after(reply);
                return true;
            }
        };
        // A restart ends the member's log, so a watch must stop waiting for further entries of that log.
        let has_restarted = self.reply.current != reply.current;
        self.reply = reply;
        while self.bytes > bytes_max
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.bytes -= oldest.bytes;
            self.from = oldest.last;
        }
        // An idle member sends empty replies, whose chunks must not pile up.
        self.chunks.pop_back_if(|newest| newest.entries.is_empty());
        self.bytes += chunk.bytes;
        self.added += chunk.bytes;
        self.chunks.push_back(chunk);
        let wakes_all = has_restarted || self.added > bytes_max / 2;
        if wakes_all {
            self.added = 0;
        }
        wakes_all
    }

    /// Whether a reply has only the log of this tail, and that log was not rolled back.
    fn is_continued_by(&self, reply: &Changes) -> bool {
        match (self.log(), reply.logs.as_slice()) {
            (None, []) => true,
            (Some(before), [now]) => now.id == before.id && now.last >= before.last,
            _ => false,
        }
    }

    /// Whether the last reply has an entry for a watch.
    pub fn has_news(&self, scope: &Scope) -> bool {
        self.chunks.back().is_some_and(|chunk| chunk.entries_of(scope).next().is_some())
    }

    /// The cached entries of the watched keys after `cursor`; `None` on a cache miss, after which the watch must ask
    /// the member. `searched` has the sequence numbers of the replies that are known to have none of the watched keys.
    pub fn log_page(&self, scope: &Scope, cursor: &Cursor, searched: &Range<u64>) -> Option<LogPage> {
        let cursor_position = match self.log() {
            Some(log) => cursor.read(log.id)?,
            None => 0,
        };
        // The tail lacks entries if it begins after the cursor, or if the member's last reply was truncated.
        if cursor_position < self.from || !self.reply.is_whole {
            return None;
        }
        // A cursor that another node has served may be ahead of this tail. That is harmless while the member still
        // writes to the cached log. But a member that has restarted may have been rolled back. The watch must then ask
        // the member if the cursor is ahead, or tracks more than one of the member's logs.
        let has_ended = self.log().is_none_or(|log| log.id != self.reply.current);
        let logs_of_member = cursor.logs.keys().filter(|log| log.store() == self.reply.current.store());
        if has_ended && (cursor_position > self.end() || logs_of_member.count() > 1) {
            return None;
        }
        let mut entries = Vec::new();
        for chunk in self.chunks.iter().rev().take_while(|chunk| chunk.last > cursor_position) {
            if !searched.contains(&chunk.poll) {
                entries.extend(chunk.entries_of(scope).filter(|entry| entry.at.position > cursor_position).cloned());
            }
        }
        entries.sort_unstable_by_key(|entry| entry.at);
        Some(LogPage { reply: self.reply.clone(), entries, ends_before_start: false, ignored: Default::default() })
    }
}

impl Chunk {
    /// Takes the blocks out of a reply; `None` if a block is trimmed or malformed.
    fn decode(reply: &mut Changes, poll: u64) -> Option<Self> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for (log_index, last, block) in reply.blocks.drain(..) {
            bytes += block.len();
            // Copy the block: it points into the connection's read buffer, which cached entries would keep allocated.
            block::read(log_index, last, Bytes::copy_from_slice(&block), |entry| entries.push(entry))?;
        }
        entries.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        bytes += entries.capacity() * size_of::<Entry>();
        let last = reply.logs.first().map_or(0, |log| log.last);
        Some(Self { entries, last, bytes, poll })
    }

    /// The chunk's entries for the watched keys.
    fn entries_of(&self, scope: &Scope) -> impl Iterator<Item = &Entry> {
        // The entries are sorted by key, so those with the watched prefix are adjacent.
        let first = self.entries.partition_point(|entry| entry.key < scope.keys.prefix);
        let with_prefix = self.entries[first..].iter().take_while(|entry| scope.spans(&entry.key));
        // The watch may also be limited to some of the partitions.
        with_prefix.filter(|entry| scope.contains(&entry.key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::block::Arrival;
    use crate::ring::layout::View;
    use crate::version::{LogId, Record};

    #[test]
    fn a_tail_keeps_no_read_buffer_alive() {
        let mut block = block::begin(1, 1);
        block::append(&mut block, b"key", &Record::new().encode(), Arrival::Own, false);
        let buffer = Bytes::from(block);
        let reply = || Changes {
            view: View::default(),
            lacking: Vec::new(),
            time: 1,
            current: LogId(1),
            logs: vec![LogEnd { id: LogId(1), complete: 256, last: 256 }],
            blocks: vec![(0, 256, buffer.clone())],
            rest: Bytes::new(),
            is_whole: true,
            known: Vec::new(),
            sums: Vec::new(),
            records: Vec::new(),
        };
        let mut tail = Tail::after(reply());
        tail.extend(reply(), 0, 1 << 20);
        assert!(tail.chunks[0].entries.len() == 1 && buffer.is_unique());
    }
}
