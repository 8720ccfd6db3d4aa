//! Sends the long polls that fill the node's [`TailCache`], and wakes the watches.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::feed::messages::{ChangesRead, FeedId, Wanted};
use cartwheel::feed::{Cursor, LogPage, Scope, TailCache};
use cartwheel::node::NodeId;
use cartwheel::time::Moment;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use crate::background::NodeContext;
use crate::runtime::Locked;

/// A member that has not answered a long poll within this time counts as down.
const POLL_TIMEOUT: Duration = Duration::from_millis(2500);

/// The pause after a failed poll.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The least time between polls that bring only unwatched keys. Larger replies cost less for each entry.
const UNWATCHED_INTERVAL: Duration = Duration::from_millis(25);

pub type Waiter = cartwheel::feed::Waiter<Notify>;

pub struct Tails {
    cache: Locked<TailCache<Notify>>,
    /// Tells [`Self::run`] of a new feed or member.
    added: Notify,
    started: Instant,
}

impl Default for Tails {
    fn default() -> Self {
        Self { cache: Locked::default(), added: Notify::new(), started: Instant::now() }
    }
}

impl Tails {
    fn now(&self) -> Moment {
        Moment::default().after(self.started.elapsed())
    }

    /// Follows the logs of all members for a watch. `previous` is the waiter of the same request's previous page.
    pub fn follow(&self, scope: Scope, previous: Option<&Waiter>) -> Arc<Waiter> {
        let mut cache = self.cache.lock();
        let waiter = cache.follow(scope, previous, self.now());
        for member in waiter.scope.ring.layout().members() {
            if cache.is_unpolled(waiter.scope.feed, member.node) {
                self.added.notify_one();
            }
        }
        waiter
    }

    /// See [`TailCache::excerpts`].
    pub fn excerpts(&self, waiter: &Waiter, cursor: Option<&Cursor>) -> Vec<(NodeId, Option<LogPage>)> {
        self.cache.lock().excerpts(waiter, cursor)
    }

    pub async fn run(self: Arc<Self>, node: Arc<NodeContext>) {
        self.cache.lock().reset_polls();
        let mut polls = FuturesUnordered::new();
        loop {
            self.cache.lock().start_polls(|feed, peer| polls.push(self.poll(&node, feed, peer)));
            tokio::select! {
                biased;
                () = self.added.notified() => {}
                Some(()) = polls.next() => {}
            }
        }
    }

    /// Polls one member's log for as long as the cache needs its tail.
    async fn poll(&self, node: &NodeContext, feed: FeedId, peer: NodeId) {
        while let Some(wanted) = self.next_poll(node, feed, peer) {
            let began = Instant::now();
            let reply = node.peers.call_within(peer, ChangesRead { feed, wanted }, POLL_TIMEOUT).await.ok();
            let has_failed = reply.is_none();
            let was_needed = self.cache.lock().polled(feed, peer, reply, Notify::notify_one);
            if has_failed {
                sleep(RETRY_PAUSE).await;
            } else if !was_needed {
                sleep_until(began + UNWATCHED_INTERVAL).await;
            }
        }
    }

    fn next_poll(&self, node: &NodeContext, feed: FeedId, peer: NodeId) -> Option<Wanted> {
        self.cache.lock().next_poll(feed, peer, &node.ring(), self.now())
    }
}
