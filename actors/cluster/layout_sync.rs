//! The actor that keeps this node's layout up to date.
//!
//! The actor fetches the layout of any peer that may know a new bucket, and runs the loop in `phases.rs`. If the actor
//! restarts, the next message or round repeats the interrupted requests.

use std::sync::Arc;
use std::time::Duration;

use actix::fut::{ActorFutureExt, wrap_future};
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient, ResponseFuture, Supervised};
use cartwheel::bucket::{SyncOutcome, SyncRequests};
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::oneshot;

use super::Phases;
use crate::bridge::{CallError, PeerUp, Peers};
use crate::ring::actor::{Follow, RingActor};
use crate::ring::layout_transfer::pull_layout;
use crate::runtime::Snapshot;

/// The delay between two requests to one peer.
const REPEAT_AFTER: Duration = Duration::from_millis(100);

/// The delay before a starting node retries a silent peer.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// The minimum interval between queries of all peers, since a client may keep sending a misspelled bucket name.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(250);

/// The timeout for fetching a peer's layout while client requests are waiting.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Fetches buckets from peers and passes the buckets to the ring actor.
#[derive(Clone)]
pub struct LayoutSource {
    pub peers: Peers,
    pub ring: Snapshot<Ring>,
    /// Adopts fetched layouts.
    pub ring_actor: Addr<RingActor>,
}

impl LayoutSource {
    /// Fetches the layout of every peer, with its buckets, and waits at most `wait` for each peer.
    pub async fn fetch_all(&self, wait: Duration) {
        let fetches = self.peers.nodes().map(|peer| async move {
            let fetched = async {
                // Retry until the link is up and the peer has started.
                while self.fetch(peer).await.is_err() {
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            };
            // A peer that is down gets the request once the link to the peer is up.
            let _ = tokio::time::timeout(wait, fetched).await;
        });
        futures::future::join_all(fetches).await;
    }

    /// Fetches the peers' layouts until a majority of the members has replied, since any majority knows every bucket.
    /// On failure, requests for unknown buckets get the returned error.
    pub async fn ask_all(&self) -> Result<(), RequestError> {
        loop {
            let ring = self.ring.current();
            self.ask_members(&ring).await?;
            // If the replies brought a newer epoch, ask again: that epoch's members may know more buckets.
            if self.ring.read().layout().view().epoch == ring.layout().view().epoch {
                return Ok(());
            }
        }
    }

    async fn ask_members(&self, ring: &Ring) -> Result<(), RequestError> {
        let is_member = |node: NodeId| ring.is_in_epoch(node);
        let epoch = &ring.layout().state().epoch;
        let (members, required) = (epoch.members.len(), epoch.majority());
        let peers = self.peers.nodes().filter(|peer| is_member(*peer));
        let fetches = peers.map(|peer| tokio::time::timeout(ASK_TIMEOUT, self.fetch(peer)));
        let mut fetches: FuturesUnordered<_> = fetches.collect();
        let mut up = usize::from(is_member(self.peers.own()));
        while up < required {
            match fetches.next().await {
                Some(fetched) => up += usize::from(matches!(fetched, Ok(Ok(())))),
                None => return Err(too_few(required, up, members)),
            }
        }
        Ok(())
    }

    /// Fetches the layout of a peer, which includes all buckets that the peer knows.
    async fn fetch(&self, peer: NodeId) -> Result<(), CallError> {
        let Some(state) = pull_layout(&self.peers, &self.ring.current(), peer).await? else {
            return Ok(());
        };
        let is_news = {
            let ring = self.ring.read();
            let own = ring.layout().state();
            own.leads_to(&state, self.peers.own()) && own.heard(state.clone()).is_some()
        };
        if is_news {
            let (epoch, node) = (state.view().epoch, self.peers.own());
            let followed = self.ring_actor.send(Follow(state)).await;
            match followed.unwrap_or(Err(RequestError::Restarted { node })) {
                Ok(()) => tracing::info!(%peer, epoch, "fetched a newer layout"),
                Err(error) => tracing::warn!(%peer, epoch, %error, "could not save a layout"),
            }
        }
        Ok(())
    }
}

fn too_few(required: usize, up: usize, owners: usize) -> RequestError {
    let [required, up, owners] = [required, up, owners].map(|count| u8::try_from(count).unwrap_or(u8::MAX));
    RequestError::OwnersDown { required, up, owners }
}

/// Fetches buckets whenever a peer may know a new one.
pub struct LayoutSyncActor {
    source: LayoutSource,
    phases: Phases,
    requests: SyncRequests,
    /// The requests that wait for the next query of all peers.
    waiting: Vec<oneshot::Sender<Result<(), RequestError>>>,
    is_asking: bool,
}

impl LayoutSyncActor {
    pub fn new(source: LayoutSource, phases: Phases) -> Self {
        Self { source, phases, requests: SyncRequests::default(), waiting: Vec::new(), is_asking: false }
    }

    /// Queries all peers once for all waiting requests. A request that arrives later waits for the next query, because
    /// its bucket may have been created after the peers replied.
    fn ask(&mut self, context: &mut Context<Self>) {
        self.is_asking = !self.waiting.is_empty();
        if !self.is_asking {
            return;
        }
        let (source, waiting) = (self.source.clone(), std::mem::take(&mut self.waiting));
        let asked = async move {
            let asked = source.ask_all().await;
            for waiting in waiting {
                // The request may have stopped waiting.
                let _ = waiting.send(asked.clone());
            }
        };
        let asked = wrap_future(asked).map(|(), _: &mut Self, context| {
            context.run_later(ASK_AGAIN_AFTER, Self::ask);
        });
        context.spawn(asked);
    }

    fn sync(&mut self, peer: NodeId, context: &mut Context<Self>) {
        if self.requests.begin(peer) {
            self.fetch(peer, context);
        }
    }

    fn fetch(&self, peer: NodeId, context: &mut Context<Self>) {
        let source = self.source.clone();
        let fetch = async move { outcome(peer, source.fetch(peer).await) };
        let fetched = wrap_future(fetch).map(move |outcome, actor: &mut Self, context| {
            if actor.requests.end(peer, outcome) {
                context.run_later(REPEAT_AFTER, move |actor, context| {
                    actor.fetch(peer, context);
                });
            }
        });
        // At most one fetch per peer is in flight.
        context.spawn(fetched);
    }
}

fn outcome(peer: NodeId, fetched: Result<(), CallError>) -> SyncOutcome {
    match fetched {
        Ok(()) => SyncOutcome::Synced,
        Err(CallError::Unreachable { .. }) => SyncOutcome::Unreachable,
        Err(error) => {
            tracing::warn!(%peer, %error, "could not fetch buckets from a peer");
            SyncOutcome::Failed
        }
    }
}

impl Actor for LayoutSyncActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.spawn(wrap_future(self.phases.clone().watch_always()));
    }
}

impl Supervised for LayoutSyncActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.requests = SyncRequests::default();
        self.waiting.clear();
        self.is_asking = false;
    }
}

/// Asks a majority of the members for buckets that this node does not know. Fails if too few reply.
#[derive(Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct AskForBuckets;

impl Handler<AskForBuckets> for LayoutSyncActor {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, _: AskForBuckets, context: &mut Context<Self>) -> Self::Result {
        let (sender, asked) = oneshot::channel();
        self.waiting.push(sender);
        if !self.is_asking {
            self.ask(context);
        }
        let node = self.source.peers.own();
        Box::pin(async move { asked.await.unwrap_or(Err(RequestError::Restarted { node })) })
    }
}

/// Fetches the buckets of a peer that seems to know a bucket that this node does not.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SyncBuckets(pub NodeId);

impl Handler<SyncBuckets> for LayoutSyncActor {
    type Result = ();

    fn handle(&mut self, SyncBuckets(peer): SyncBuckets, context: &mut Self::Context) {
        self.sync(peer, context);
    }
}

impl Handler<PeerUp> for LayoutSyncActor {
    type Result = ();

    fn handle(&mut self, PeerUp(peer): PeerUp, context: &mut Self::Context) {
        self.sync(peer, context);
    }
}
/// Bucket lookup for requests. Before reporting a bucket as missing, the node asks its peers for new buckets.
#[derive(Clone)]
pub struct KnownBuckets {
    pub ring: Snapshot<Ring>,
    /// Asks the peers for unknown buckets.
    pub ask: Recipient<AskForBuckets>,
}

impl KnownBuckets {
    /// Returns a ring that has the bucket. A bucket is reported missing only after a majority of members has replied.
    pub async fn ring_of(&self, bucket: &str) -> Result<Arc<Ring>, RequestError> {
        self.ring_with(|ring| ring.bucket(bucket).is_ok()).await
    }

    /// Returns a ring that passes the test, or else has all buckets that a majority of the members knows.
    pub async fn ring_with(&self, is_known: impl Fn(&Ring) -> bool) -> Result<Arc<Ring>, RequestError> {
        let is_unknown = || !is_known(&self.ring.read());
        if is_unknown()
            && let Ok(Err(error)) = self.ask.send(AskForBuckets).await
            && is_unknown()
        {
            return Err(error);
        }
        Ok(self.ring.current())
    }
}
