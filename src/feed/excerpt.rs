//! The entries that one member has for a watch.

use super::block::{self, Entry};
use super::cursor::{Cursor, stale};
use super::scope::Scope;
use crate::message::client::RequestError;
use crate::message::feed::Changes;

#[derive(Clone, Debug)]
pub struct Excerpt {
    /// The member's reply, without its blocks.
    pub(super) reply: Changes,
    /// The entries of the watched keys after the cursor, in the order of their positions.
    pub(super) entries: Vec<Entry>,
}

impl Excerpt {
    /// Fails with `StaleCursor` if the member has trimmed entries that the watch has not read.
    pub fn of(mut reply: Changes, scope: &Scope, cursor: &Cursor) -> Result<Self, RequestError> {
        let resumed = reply.logs.first().and_then(|log| cursor.read(log.id));
        let mut entries = Vec::new();
        // The log of a member that has missed the start of the watch is read from its oldest entry, which may be trimmed next.
        // So is the log of a node that rejoins with its old store.
        let is_reported = |time| (1..cursor.began.max(cursor.horizon)).contains(&time);
        reply.blocks.retain(|(.., block)| !block::time_if_trimmed(block).is_some_and(is_reported));
        for block in std::mem::take(&mut reply.blocks) {
            let is_wanted = |entry: &Entry| entry.at > (0, resumed.unwrap_or(0)) && scope.contains(&entry.key);
            // What a store that is new to the watch has trimmed before the cursor's time, other logs have reported.
            let is_needed = resumed.is_some() || block::time_if_trimmed(&block.2) >= Some(cursor.time);
            let read = block::read(block, |entry| entries.extend(Some(entry).filter(is_wanted)));
            if read.is_none() && is_needed {
                return Err(stale("is older than the change log of a node"));
            }
        }
        Ok(Self { reply, entries })
    }

    /// Moves a cursor to the entry with this index, or else to the end of the excerpt.
    pub(super) fn advance(&self, cursor: &mut Cursor, next: usize, now: u32) {
        let (until, position) = self.entries.get(next).map_or((u32::MAX, 0), |entry| entry.at);
        for (index, log) in (0..=until).zip(&self.reply.logs) {
            cursor.advance(log, if index == until { position - 1 } else { log.last }, now);
        }
    }

    /// The time up to which the log is read before the entry with this index; zero if it is unknown.
    pub(super) fn time_before(&self, next: usize) -> u32 {
        match self.entries.get(next) {
            None if self.reply.is_whole => self.reply.time,
            entry => entry.or(self.entries.last()).map_or(0, |entry| entry.time),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;
    use crate::bucket::Bucket;
    use crate::layout::{Layout, LayoutMember};
    use crate::message::client::WatchedKeys;
    use crate::message::feed::LogEnd;
    use crate::node::NodeId;
    use crate::ring::Ring;
    use crate::version::LogId;

    /// Whether a cursor with the horizon 85 survives that the next block of a log, written at `time`, is trimmed.
    fn survives_trim(time: u32) -> bool {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let bucket = Bucket { feed_retention_ms: 60_000, ..Bucket::default_bucket(3) };
        let ring = Arc::new(Ring::new(Arc::new(Layout::first(vec![member], 2)), [bucket.clone()]));
        let (view, feed) = (ring.layout().view(), ring.feed_of(bucket.id).unwrap());
        let scope = Scope { ring, bucket: Arc::new(bucket), feed, keys: WatchedKeys::default() };
        let (mut cursor, log) = (Cursor::new(&scope, 1, 20), LogEnd { id: LogId(7), complete: 900, last: 900 });
        (cursor.time, cursor.horizon) = (95, 85);
        cursor.advance(&log, 300, 95);
        let reply = Changes {
            view,
            lacking: Vec::new(),
            time: 106,
            current: log.id,
            logs: vec![log],
            blocks: vec![(0, 600, Bytes::copy_from_slice(&time.to_be_bytes()))],
            rest: Bytes::new(),
            is_whole: true,
            known: Vec::new(),
        };
        Excerpt::of(reply, &scope, &cursor).is_ok()
    }

    #[test]
    fn a_trimmed_block_ends_a_watch_unless_it_is_from_before_the_horizon() {
        let unverified = 0;
        assert_eq!([45, 84, 85, unverified].map(survives_trim), [true, true, false, false]);
    }
}
