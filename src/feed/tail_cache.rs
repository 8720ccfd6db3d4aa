//! A node's cache of the newest entries (the *tail*) of each member's change log, for the buckets that its clients
//! watch.
//!
//! One long poll for each bucket and member serves any number of watches, and wakes only those whose keys have changed.
//! Each reply to a poll gets a sequence number. A waiting watch remembers the range of replies that had none of its
//! keys (`searched`), and does not search these replies again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::cursor::Cursor;
use super::log_page::LogPage;
use super::scope::Scope;
use super::tail::Tail;
use crate::feed::messages::{Changes, FeedId, Wanted};
use crate::limits::TAIL_BYTES_MAX;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::time::Moment;

/// How long a member holds a long poll while it has no new entry.
const POLL_MS: u32 = 1000;

/// How long the tails of a bucket outlive its last watch.
const LINGER: Duration = Duration::from_secs(10);

/// The tails of all watched feeds. `S` is the signal by which the caller wakes a watch.
#[derive(Default)]
pub struct TailCache<S> {
    feeds: BTreeMap<FeedId, Followed<S>>,
    next_waiter: u64,
}

/// A feed with watches at this node.
struct Followed<S> {
    members: BTreeMap<NodeId, Member>,
    /// In the order of their ids.
    registrations: Vec<Registration<S>>,
    last_used: Moment,
    /// The number of the next reply of any member.
    next_poll: u64,
}

enum Member {
    Unpolled,
    AwaitingFirstReply,
    Down,
    Up(Box<Tail>),
}

/// A watch that waits for changes. The cache wakes the watch until this value is dropped.
pub struct Waiter<S> {
    pub scope: Scope,
    pub woken: S,
    id: u64,
    /// The numbers of the polls that had no entry for the watch. Skipping them saves most of an idle watch's cost.
    searched: Range<u64>,
}

struct Registration<S> {
    id: u64,
    waiter: Weak<Waiter<S>>,
    /// The sequence numbers of the replies that the watch can skip: from its registration until a reply has its keys.
    searched: Range<u64>,
}

impl<S: Default> TailCache<S> {
    /// Registers a watch, which the cache wakes until the returned waiter is dropped.
    ///
    /// A request registers again each time it wakes. Pass its last waiter as `previous`, so that the watch need not
    /// search the cached replies that are already known to have none of its keys.
    pub fn follow(&mut self, scope: Scope, previous: Option<&Waiter<S>>, now: Moment) -> Arc<Waiter<S>> {
        let followed = self.feeds.entry(scope.feed).or_insert(Followed {
            members: BTreeMap::new(),
            registrations: Vec::new(),
            last_used: now,
            next_poll: 0,
        });
        followed.last_used = now;
        for member in scope.ring.layout().members() {
            followed.members.entry(member.node).or_insert(Member::Unpolled);
        }
        let mut searched = 0..0;
        if let Some(previous) = previous
            && let Ok(index) = followed.registrations.binary_search_by_key(&previous.id, |registration| registration.id)
        {
            searched = followed.registrations[index].searched.clone();
        }
        let id = self.next_waiter;
        self.next_waiter += 1;
        let waiter = Arc::new(Waiter { scope, woken: S::default(), id, searched });
        // The range begins empty. `polled` extends it until a reply has a key of this watch.
        let no_polls = followed.next_poll..followed.next_poll;
        followed.registrations.push(Registration { id, waiter: Arc::downgrade(&waiter), searched: no_polls });
        waiter
    }

    fn member(&self, feed: FeedId, node: NodeId) -> Option<&Member> {
        self.feeds.get(&feed)?.members.get(&node)
    }

    /// Whether a watch needs this member's tail, and [`Self::start_polls`] has yet to start the poll.
    pub fn is_unpolled(&self, feed: FeedId, node: NodeId) -> bool {
        matches!(self.member(feed, node), Some(Member::Unpolled))
    }

    /// Looks up each member's cached log entries after `cursor`. Members that are down are left out. `None` in the
    /// result is a cache miss, for which the caller must ask the member. Pass no cursor to bypass the cache.
    pub fn excerpts(&self, waiter: &Waiter<S>, cursor: Option<&Cursor>) -> Vec<(NodeId, Option<LogPage>)> {
        let mut excerpts = Vec::new();
        for member in waiter.scope.ring.layout().members() {
            let cached = match (self.member(waiter.scope.feed, member.node), cursor) {
                (Some(Member::Down), _) => continue,
                (Some(Member::Up(tail)), Some(cursor)) => tail.log_page(&waiter.scope, cursor, &waiter.searched),
                _ => None,
            };
            excerpts.push((member.node, cached));
        }
        excerpts
    }

    /// Drops all tails, so that [`Self::start_polls`] starts every poll again. Call this when the actor that sends the
    /// polls restarts, since its polls end with it.
    pub fn reset_polls(&mut self) {
        for followed in self.feeds.values_mut() {
            for member in followed.members.values_mut() {
                *member = Member::Unpolled;
            }
        }
    }

    /// Calls `start` for each feed and member that is not being polled yet.
    pub fn start_polls(&mut self, mut start: impl FnMut(FeedId, NodeId)) {
        for (feed, followed) in &mut self.feeds {
            for (node, member) in &mut followed.members {
                if matches!(member, Member::Unpolled) {
                    *member = Member::AwaitingFirstReply;
                    start(*feed, *node);
                }
            }
        }
    }

    /// The next request to a member. Returns `None` and drops the tail if the member has left, or no watch needs it.
    pub fn next_poll(&mut self, feed: FeedId, node: NodeId, ring: &Ring, now: Moment) -> Option<Wanted> {
        let followed = self.feeds.get_mut(&feed)?;
        let is_member = ring.layout().members().iter().any(|member| member.node == node);
        let is_unused = followed.registrations.is_empty() && now.since(followed.last_used) > LINGER;
        if !is_member || is_unused {
            followed.members.remove(&node);
            self.feeds.retain(|_, followed| !followed.members.is_empty());
            return None;
        }
        match followed.members.get(&node)? {
            Member::Up(tail) => Some(tail.wanted(POLL_MS)),
            // There is no tail yet. Ask where the member's log ends, so that a tail can begin there.
            _ => Some(Wanted::Ends),
        }
    }

    /// Caches a member's reply, which is `None` if the poll has failed, and calls `wake` for each affected watch.
    ///
    /// Returns whether the next poll is urgent: this poll has woken a watch, or the last watch has only just stopped
    /// waiting. Otherwise the caller may pause, to get more entries in one reply.
    pub fn polled(&mut self, feed: FeedId, node: NodeId, reply: Option<Changes>, mut wake: impl FnMut(&S)) -> bool {
        let tails: usize = self.feeds.values().map(|followed| followed.members.len()).sum();
        let Some(Followed { members, registrations, next_poll, .. }) = self.feeds.get_mut(&feed) else {
            return false;
        };
        let poll = *next_poll;
        *next_poll += 1;
        let member = members.entry(node).or_insert(Member::AwaitingFirstReply);
        let bytes_per_tail = TAIL_BYTES_MAX / tails.max(1);
        let wakes_all = member.update(reply, poll, bytes_per_tail);
        let had_waiters = !registrations.is_empty();
        registrations.retain(|registration| registration.waiter.strong_count() > 0);
        if registrations.is_empty() {
            // A client whose watch has just returned is likely to send its next request at once.
            return had_waiters;
        }
        let mut has_woken = false;
        for registration in registrations {
            let Some(waiter) = registration.waiter.upgrade() else {
                continue;
            };
            let has_news = matches!(&*member, Member::Up(tail) if tail.has_news(&waiter.scope));
            // The watch can skip a reply without its keys. `searched` is contiguous, so it ends at the first reply with
            // a watched key.
            if !has_news && registration.searched.end == poll {
                registration.searched.end += 1;
            }
            if has_news || wakes_all {
                wake(&waiter.woken);
                has_woken = true;
            }
        }
        has_woken
    }
}

impl Member {
    /// Marks the member up or down after a poll, and caches the `reply`, which is `None` if the poll has failed. `poll`
    /// is the reply's sequence number, and `bytes_max` is the size limit of the tail.
    ///
    /// Returns whether all watches must wake, whatever their keys: the member has come up or gone down, which changes
    /// the logs that watches can read, or `Tail::extend` asks for it.
    fn update(&mut self, reply: Option<Changes>, poll: u64, bytes_max: usize) -> bool {
        match (&mut *self, reply) {
            (Self::Up(tail), Some(reply)) => tail.extend(reply, poll, bytes_max),
            (Self::Down, None) => false,
            (_, Some(reply)) => {
                *self = Self::Up(Box::new(Tail::after(reply)));
                true
            }
            (_, None) => {
                *self = Self::Down;
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::feed::block::{self, Arrival};
    use crate::feed::messages::LogEnd;
    use crate::ring::layout::View;
    use crate::version::{LogId, Record};

    const NODE: NodeId = NodeId(1);

    fn watch(cache: &mut TailCache<()>, prefix: &'static str, previous: Option<&Waiter<()>>) -> Arc<Waiter<()>> {
        let mut scope = Scope::example(1);
        scope.keys.prefix = Bytes::from(prefix);
        cache.follow(scope, previous, Moment::default())
    }

    /// A reply whose only block ends at `last`, and has a change of `key`.
    fn change(key: &str, last: u64) -> Option<Changes> {
        let mut block = block::begin(1, 1);
        block::append(&mut block, key.as_bytes(), &Record::new().encode(), Arrival::Own, false);
        Some(Changes {
            view: View::default(),
            lacking: Vec::new(),
            time: 1,
            current: LogId(1),
            logs: vec![LogEnd { id: LogId(1), complete: last, last }],
            blocks: vec![(0, last, block.into())],
            rest: Bytes::new(),
            is_whole: true,
            known: Vec::new(),
            sums: Vec::new(),
            records: Vec::new(),
        })
    }

    fn woken_by(cache: &mut TailCache<()>, reply: Option<Changes>) -> usize {
        let mut woken = 0;
        cache.polled(Scope::example(1).feed, NODE, reply, |()| woken += 1);
        woken
    }

    #[test]
    fn a_change_wakes_the_watches_of_its_key_and_a_member_that_comes_or_goes_wakes_all() {
        let mut cache = TailCache::default();
        let waiters = [watch(&mut cache, "a", None), watch(&mut cache, "b", None)];
        let replies = [change("x", 256), change("a1", 512), change("x", 768), None, None];
        assert_eq!(replies.map(|reply| woken_by(&mut cache, reply)), [2, 1, 0, 2, 0]);
        assert!(cache.excerpts(&waiters[0], None).is_empty());
    }

    #[test]
    fn a_watch_skips_only_the_polls_before_its_first_change() {
        let mut cache = TailCache::default();
        let first = watch(&mut cache, "a", None);
        for reply in [change("x", 256), change("x", 512), change("a1", 768), change("x", 1024)] {
            woken_by(&mut cache, reply);
        }
        assert_eq!(watch(&mut cache, "a", Some(&first)).searched, 0..2);
    }

    #[test]
    fn all_watches_share_one_poll_which_starts_again_after_a_restart() {
        let mut cache = TailCache::default();
        let mut started = 0;
        for prefix in ["a", "b"] {
            watch(&mut cache, prefix, None);
            cache.start_polls(|_, _| started += 1);
        }
        assert_eq!(started, 1);
        cache.reset_polls();
        cache.start_polls(|_, _| started += 1);
        assert_eq!(started, 2);
    }

    #[test]
    fn polls_end_a_while_after_the_last_watch() {
        let mut cache = TailCache::default();
        let waiter = watch(&mut cache, "a", None);
        let Scope { feed, ring, .. } = waiter.scope.clone();
        let late = Moment::default().after(2 * LINGER);
        assert_eq!(cache.next_poll(feed, NODE, &ring, late), Some(Wanted::Ends));
        drop(waiter);
        assert_eq!(woken_by(&mut cache, change("a1", 256)), 0);
        assert!(cache.next_poll(feed, NODE, &ring, Moment::default().after(LINGER)).is_some());
        assert_eq!(cache.next_poll(feed, NODE, &ring, late), None);
        assert!(cache.feeds.is_empty());
    }
}
