//! The tails of the members' change logs, for the buckets that this node's clients watch.
//!
//! One long poll for each bucket and member serves any number of watches, and wakes only those whose keys have changed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::feed::{Cursor, Excerpt, Scope, Tail};
use cartwheel::limits::TAIL_BYTES_MAX;
use cartwheel::message::feed::{Changes, ChangesRead, FeedId, Wanted};
use cartwheel::node::NodeId;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use crate::background::NodeContext;
use crate::runtime::Locked;

/// How long a member waits for an entry, and after how long the member counts as down.
const POLL_MS: u32 = 1000;
const POLL_TIMEOUT: Duration = Duration::from_millis(2500);

/// The pause after a failed poll.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The least time between polls that bring only unwatched keys. Larger replies cost less for each entry.
const UNWATCHED_INTERVAL: Duration = Duration::from_millis(25);

/// How long the tails of a bucket outlive its last watch.
const LINGER: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Tails {
    feeds: Locked<BTreeMap<FeedId, Followed>>,
    /// Tells [`Self::run`] of a new feed or member.
    added: Notify,
}

struct Followed {
    members: BTreeMap<NodeId, Member>,
    waiters: Vec<Weak<Waiter>>,
    used: Instant,
    /// The number of the next reply of any member.
    next_poll: u64,
}

enum Member {
    New,
    Asked,
    Down,
    Up(Box<Tail>),
}

/// A watch that is woken until this value is dropped.
pub struct Waiter {
    pub scope: Scope,
    pub woken: Notify,
    /// The polls from `first_poll` up to `searched_until` have no entry for the watch.
    first_poll: u64,
    searched_until: AtomicU64,
    /// That range of the watch's previous waiter. To search those polls again would be most of an idle watch's cost.
    searched: Range<u64>,
}

impl Tails {
    /// Follows the logs of all members for a watch.
    pub fn follow(&self, scope: Scope, previous: Option<Arc<Waiter>>) -> Arc<Waiter> {
        let mut feeds = self.feeds.lock();
        let new = || Followed { members: BTreeMap::new(), waiters: Vec::new(), used: Instant::now(), next_poll: 0 };
        let followed = feeds.entry(scope.feed).or_insert_with(new);
        followed.used = Instant::now();
        for member in scope.ring.layout().members() {
            if matches!(followed.members.entry(member.node).or_insert(Member::New), Member::New) {
                self.added.notify_one();
            }
        }
        let waiter = Arc::new(Waiter {
            scope,
            woken: Notify::new(),
            first_poll: followed.next_poll,
            searched_until: followed.next_poll.into(),
            searched: previous.map_or(0..0, |previous| previous.first_poll..previous.searched_until.load(Relaxed)),
        });
        followed.waiters.push(Arc::downgrade(&waiter));
        waiter
    }

    /// The members that are not down, each with its entries after the cursor if its tail has them.
    pub fn excerpts(
        &self,
        Waiter { scope, searched, .. }: &Waiter,
        cursor: Option<&Cursor>,
    ) -> Vec<(NodeId, Option<Excerpt>)> {
        let feeds = self.feeds.lock();
        let excerpt = |node| match feeds.get(&scope.feed).and_then(|followed| followed.members.get(&node)) {
            Some(Member::Down) => None,
            Some(Member::Up(tail)) => Some((node, cursor.and_then(|cursor| tail.excerpt(scope, cursor, searched)))),
            _ => Some((node, None)),
        };
        scope.ring.layout().members().iter().filter_map(|member| excerpt(member.node)).collect()
    }

    pub async fn run(self: Arc<Self>, node: Arc<NodeContext>) {
        // A restart has ended all polls.
        self.feeds.lock().values_mut().flat_map(|feed| feed.members.values_mut()).for_each(|own| *own = Member::New);
        let mut polls = FuturesUnordered::new();
        loop {
            for (feed, followed) in &mut *self.feeds.lock() {
                for (peer, member) in followed.members.iter_mut().filter(|(_, member)| matches!(member, Member::New)) {
                    *member = Member::Asked;
                    polls.push(self.poll(&node, *feed, *peer));
                }
            }
            tokio::select! {
                biased;
                () = self.added.notified() => {}
                Some(()) = polls.next() => {}
            }
        }
    }

    async fn poll(&self, node: &NodeContext, feed: FeedId, peer: NodeId) {
        while let Some(wanted) = self.next_poll(node, feed, peer) {
            let began = Instant::now();
            let reply = node.peers.call_within(peer, ChangesRead { feed, wanted }, POLL_TIMEOUT).await.ok();
            let has_failed = reply.is_none();
            let has_woken = self.polled(feed, peer, reply);
            if has_failed {
                sleep(RETRY_PAUSE).await;
            } else if !has_woken {
                sleep_until(began + UNWATCHED_INTERVAL).await;
            }
        }
    }

    /// Drops a tail that no watch needs any more.
    fn next_poll(&self, node: &NodeContext, feed: FeedId, peer: NodeId) -> Option<Wanted> {
        let mut feeds = self.feeds.lock();
        let followed = feeds.get_mut(&feed)?;
        let is_member = node.ring().layout().members().iter().any(|member| member.node == peer);
        if !is_member || followed.waiters.is_empty() && followed.used.elapsed() > LINGER {
            followed.members.remove(&peer);
            feeds.retain(|_, followed| !followed.members.is_empty());
            return None;
        }
        Some(if let Member::Up(tail) = followed.members.get(&peer)? { tail.wanted(POLL_MS) } else { Wanted::Ends })
    }

    /// Returns false if the reply has nothing for the watches that wait.
    fn polled(&self, feed: FeedId, peer: NodeId, reply: Option<Changes>) -> bool {
        let mut feeds = self.feeds.lock();
        let tails: usize = feeds.values().map(|followed| followed.members.len()).sum();
        let Some(Followed { members, waiters, next_poll, .. }) = feeds.get_mut(&feed) else {
            return false;
        };
        let poll = std::mem::replace(next_poll, *next_poll + 1);
        let member = members.entry(peer).or_insert(Member::Asked);
        let wakes_all = match (&mut *member, reply) {
            (Member::Up(tail), Some(reply)) => tail.extend(reply, poll, TAIL_BYTES_MAX / tails.max(1)),
            (Member::Down, None) => false,
            (_, reply) => {
                *member = reply.map_or(Member::Down, |reply| Member::Up(Box::new(Tail::after(reply))));
                true
            }
        };
        // A watch between two requests may have wanted the entries.
        let mut has_woken = waiters.iter().all(|waiter| waiter.strong_count() == 0) && !waiters.is_empty();
        waiters.retain(|waiter| {
            let Some(waiter) = waiter.upgrade() else {
                return false;
            };
            let has_news = matches!(&*member, Member::Up(tail) if tail.has_news(&waiter.scope));
            if !has_news && waiter.searched_until.load(Relaxed) == poll {
                waiter.searched_until.store(poll + 1, Relaxed);
            }
            if has_news || wakes_all {
                waiter.woken.notify_one();
                has_woken = true;
            }
            true
        });
        has_woken
    }
}
