//! Feeds of accepted records, from the replicas to observers.
//!
//! A replica appends the records of a burst to each feed, without waiting. Each feed has a task (the pump) that sends
//! the records to the observing actor, one message at a time, so that a slow observer delays only itself.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::{Actor, Context, Handler, Message};
use cartwheel::extension::{Accepted, Feed, Notice};
use cartwheel::limits::OBSERVED_AT_ONCE_MAX;
use tokio::sync::Notify;
use tokio::task::yield_now;

use super::mailbox_proxy::MailboxProxy;

/// Accepted records, sent to an observing actor. The next message is sent only after the handler of this message,
/// including the future that the handler returns, has finished.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Observed(pub Vec<Notice>);

/// The feed of one observer.
pub(crate) struct ObserverFeed {
    feed: Mutex<Feed>,
    news: Notify,
}

impl ObserverFeed {
    pub(super) fn new(records_max: usize) -> Arc<Self> {
        Arc::new(Self { feed: Mutex::new(Feed::new(records_max)), news: Notify::new() })
    }

    /// Locks the feed. Callers hold the lock only to move a few pointers.
    fn feed(&self) -> MutexGuard<'_, Feed> {
        self.feed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The observer's end of a feed. Dropping this end, after the extension has stopped permanently or failed to start,
/// empties the feed and keeps the feed empty.
pub(super) struct Observer(Arc<ObserverFeed>);

impl Observer {
    pub(super) fn new(feed: Arc<ObserverFeed>) -> Self {
        Self(feed)
    }

    /// Sends queued records to the actor. The supervisor polls this future only while the actor runs, so that nothing
    /// is sent during a restart backoff.
    pub(super) async fn pump<A>(self, mailbox: MailboxProxy<A>) -> Infallible
    where
        A: Actor<Context = Context<A>> + Handler<Observed>,
    {
        let Self(feed) = &self;
        loop {
            let notices = feed.feed().take(OBSERVED_AT_ONCE_MAX);
            if notices.is_empty() {
                feed.news.notified().await;
            } else if mailbox.send(Observed(notices)).await.is_err() {
                // The actor panicked on the message, after handling an unknown number of its records.
                feed.feed().observer_restarted();
                // Yield to the supervisor, so that the next message is not sent to an actor that has ended.
                yield_now().await;
            }
        }
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        *self.0.feed() = Feed::new(0);
    }
}

/// The feeds of all observers of a node; most nodes have no observers.
#[derive(Clone, Default)]
pub(crate) struct Observers(Arc<[Arc<ObserverFeed>]>);

impl Observers {
    pub(super) fn new(feeds: impl IntoIterator<Item = Arc<ObserverFeed>>) -> Self {
        Self(feeds.into_iter().collect())
    }

    /// Whether the node has no observers, in which case replicas collect no accepted records.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the accepted records of a burst.
    pub(crate) fn offer(&self, accepted: &[Accepted]) {
        if accepted.is_empty() {
            return;
        }
        for observer in self.0.iter() {
            let mut feed = observer.feed();
            accepted.iter().for_each(|one| feed.offer(one.clone()));
            drop(feed);
            observer.news.notify_one();
        }
    }

    /// Marks the restart of a replica in every feed. All records queued before the restart are written by now.
    pub(crate) fn replica_restarted(&self) {
        for observer in self.0.iter() {
            observer.feed().replica_restarted();
            observer.news.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel::key::{BucketId, KeyHash, PartitionId};
    use cartwheel::node::{NodeId, ShardId};
    use cartwheel::store::{SliceId, StoredKey};
    use futures::FutureExt;

    use super::*;
    use crate::extension::runtime_state::RuntimeState;
    use crate::runtime::{LocalShards, Mailbox};

    struct Unstarted;

    impl Actor for Unstarted {
        type Context = Context<Self>;
    }

    impl Handler<Observed> for Unstarted {
        type Result = ();

        fn handle(&mut self, _: Observed, _: &mut Self::Context) {}
    }

    /// The mailbox of an actor that was never made.
    fn unstarted() -> MailboxProxy<Unstarted> {
        MailboxProxy {
            state: RuntimeState::new(NodeId(1), "unstarted"),
            shards: Arc::new(LocalShards),
            address: Mailbox::new().address(),
        }
    }

    fn accepted() -> Accepted {
        let slice = SliceId { partition: PartitionId(0), n: 3 };
        Accepted {
            shard: ShardId(0),
            stored: StoredKey::new(slice, KeyHash(0), BucketId(1), b"key"),
            encoded: Bytes::from_static(b"record"),
        }
    }

    #[test]
    fn a_feed_stays_empty_after_its_observer_has_ended() {
        for begins in [true, false] {
            let feed = ObserverFeed::new(100);
            let observers = Observers::new([Arc::clone(&feed)]);
            let mut pump = Box::pin(Observer::new(Arc::clone(&feed)).pump(unstarted()));
            if begins {
                assert!(pump.as_mut().now_or_never().is_none());
            }
            observers.offer(&[accepted()]);
            drop(pump);
            observers.offer(&[accepted(), accepted()]);
            let counted = [Notice::Restarted, Notice::FellBehind { lost: 2 }];
            assert_eq!(feed.feed().take(9), counted);
        }
    }
}
