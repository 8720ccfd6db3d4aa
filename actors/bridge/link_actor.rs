//! The actor of a link: opens the link when it is needed, reconnects whenever it breaks, and forwards replies.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::fut::{ActorFutureExt, wrap_future};
use actix::{Actor, ActorContext, AsyncContext, Context, Recipient, Supervised};
use bytes::Bytes;
use cartwheel::anti_entropy::gc::{CopyError, Greeting, OutdatedStore};
use cartwheel::consensus::messages::register::AcceptorBatch;
use cartwheel::gossip::failure::{Look, Silence};
use cartwheel::limits::CHUNK_LEN;
use cartwheel::message::client::RequestError;
use cartwheel::message::frame::{Flags, Frame, HEADER_LEN};
use cartwheel::message::hello::{CLUSTER_VERSIONS, Hello, PeerKind, VersionRange, Welcome};
use cartwheel::message::{DecodeError, Kind, Message, decode, encode_as};
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{Forward, ReplicaGet, ReplicaPut};
use tokio::io::ReadHalf;

use super::call_error::CallError;
use super::link::{Connected, Link, PeerProcess, Upkeep};
use super::peer_connections::PeerConnections;
use super::peer_event::{PeerEvent, PeerUp};
use crate::frames::{FrameReader, Outbox, ReadError, request_frame, send};
use crate::runtime::{Runtime, StoreRebuild, Stream, post_to};

/// The longest frame of a link: a chunk with its header, or a batch whose last item exceeds the chunk size.
pub(super) const LINK_FRAME_LEN_MAX: u32 = (2 * CHUNK_LEN + HEADER_LEN) as u32;

/// The callback for a handshake that a peer refuses because this node was force-removed.
pub type OnForceRemoved = Arc<dyn Fn(NodeId, &RequestError) + Send + Sync>;

pub struct LinkParts {
    pub runtime: Runtime,
    /// The receivers of events and replies, by shard.
    pub coordinators: Vec<Recipient<PeerEvent>>,
    /// Fetches the buckets of a peer that comes up.
    pub layout_sync: Recipient<PeerUp>,
    /// The rebuild state of this store and of the peers' stores.
    pub rebuild: Arc<StoreRebuild>,
    /// The connections of peers to this node.
    pub peer_connections: Arc<PeerConnections>,
    /// Called when a peer reports that this node was force-removed.
    pub force_removed: OnForceRemoved,
    /// Called when a peer proves that the store is outdated.
    pub outdated: Arc<dyn Fn(&OutdatedStore) + Send + Sync>,
    /// Whether a peer has left the cluster, so that its certificate is no longer trusted.
    pub is_revoked: Arc<dyn Fn(NodeId) -> bool + Send + Sync>,
    /// Called when another live process has the id of this node.
    pub fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

/// Keeps one link connected, and passes its replies to the shard's coordinator.
pub struct LinkActor(LinkTask);

impl LinkActor {
    pub fn new(link: Arc<Link>, parts: Arc<LinkParts>, shard: usize) -> Self {
        Self(LinkTask { link, parts, shard })
    }
}

impl Actor for LinkActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let task = wrap_future(self.0.clone().run());
        // The actor runs this single future, so a panic in the future restarts the actor.
        context.spawn(task.map(|(), _: &mut Self, context| context.stop()));
    }
}

impl Supervised for LinkActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        let Self(task) = self;
        let connected = task.link.connected().take();
        if let Some(Connected { outbox, .. }) = connected {
            outbox.close();
        }
        task.send_event(PeerEvent::Down(task.link.peer));
    }
}

#[derive(Clone)]
struct LinkTask {
    link: Arc<Link>,
    parts: Arc<LinkParts>,
    shard: usize,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum LinkError {
    #[error("could not connect: {0}")]
    Connect(#[from] std::io::Error),
    #[error("handshake timed out after {0:?}")]
    HandshakeTimeout(Duration),
    #[error("refused: {0}")]
    Refused(RequestError),
    #[error("handshake failed: unexpected reply to Hello")]
    Handshake,
    #[error("could not write: {0}")]
    Write(std::io::Error),
    #[error("the peer has drained, and is stopping")]
    Drained,
    #[error("the peer has left the cluster")]
    Left,
    #[error("closed by this node")]
    Closed,
    #[error("idle")]
    Idle,
    #[error("{found} replied at the address of {wanted}")]
    WrongNode { wanted: NodeId, found: NodeId },
    #[error("no byte received for {0:?} although requests are outstanding")]
    Silent(Duration),
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Answer(#[from] DecodeError),
}

impl LinkTask {
    /// Runs until the link is closed permanently.
    async fn run(self) {
        if self.link.is_up() {
            self.send_event(PeerEvent::Up(self.link.peer));
        }
        while !self.link.has_ended() {
            self.until_needed().await;
            // Most links of a large cluster are closed, and should not hold the memory of this future.
            Box::pin(self.stay_open()).await;
        }
        self.give_up_opening();
    }

    /// Waits while a link on demand is closed and has no request.
    async fn until_needed(&self) {
        while self.link.upkeep() == Upkeep::OnDemand
            && let Some(outbox) = self.link.outbox()
        {
            tokio::select! {
                biased;
                () = outbox.until_used() => return,
                () = self.link.changed.notified() => {}
            }
        }
    }

    /// Takes down a link on demand that could not be opened. The peer has received none of the waiting requests.
    fn give_up_opening(&self) {
        let connected = self.link.connected().take();
        if let Some(Connected { outbox, .. }) = connected {
            outbox.close();
            self.send_event(PeerEvent::Drained(self.link.peer));
        }
    }

    /// Connects and reconnects until the link closes as idle, or permanently.
    async fn stay_open(&self) {
        let mut entropy = self.parts.runtime.entropy.fork();
        let mut wait = self.link.options.reconnect_min;
        let (mut logged, mut logged_refusal) = (false, false);
        while !self.link.has_ended() {
            let address = self.link.address();
            let connected = self.connect(&address).await;
            let is_shut_out = matches!(connected, Err(LinkError::Refused(RequestError::Decommissioned { .. })));
            self.link.is_shut_out.store(is_shut_out, Ordering::Relaxed);
            let has_another = connected.is_err() && self.link.addresses().failed(&address);
            let error = match connected {
                Ok((stream, welcome)) => {
                    if !self.link.is_up() {
                        tracing::info!(peer = %self.link.peer, lane = self.link.lane, "link up");
                    }
                    wait = self.link.options.reconnect_min;
                    (logged, logged_refusal) = (false, false);
                    self.serve(stream, &welcome, &address).await
                }
                Err(error) if has_another => error,
                Err(error) => {
                    self.give_up_opening();
                    error
                }
            };
            match &error {
                LinkError::Idle => return,
                LinkError::Refused(error @ RequestError::DuplicateNode { .. }) => {
                    (self.parts.fatal)(&error.to_string());
                }
                LinkError::Refused(error @ RequestError::ForceRemoved { .. }) => {
                    (self.parts.force_removed)(self.link.peer, error);
                }
                LinkError::Copy(CopyError::Outdated(outdated)) => (self.parts.outdated)(outdated),
                _ => {}
            }
            // Log a refusal even if the outage was logged: a peer that comes back up may refuse this node.
            let refused = matches!(error, LinkError::Refused(_) | LinkError::Copy(_));
            // Nodes that start together find each other within the first attempts.
            let is_early = matches!(error, LinkError::Connect(_) | LinkError::HandshakeTimeout(_))
                && wait < self.link.options.reconnect_max;
            if matches!(error, LinkError::Drained) {
                tracing::info!(peer = %self.link.peer, lane = self.link.lane, %error, %address, "link down");
                logged = true;
            } else if !(logged || is_early) || (refused && !logged_refusal) {
                tracing::warn!(peer = %self.link.peer, lane = self.link.lane, %error, %address, "link down");
                (logged, logged_refusal) = (true, refused);
            }
            if has_another {
                continue;
            }
            // Half of the wait is random, so that nodes that lost a peer together don't reconnect
            // together.
            let half = wait / 2;
            let jitter = half.mul_f64((entropy.next_u64() >> 40) as f64 / (1_u64 << 24) as f64);
            // An address change, or a start of the peer, cuts the backoff short.
            let _ = tokio::time::timeout(half + jitter, self.link.changed.notified()).await;
            wait = (wait * 2).min(self.link.options.reconnect_max);
        }
    }

    async fn connect(&self, address: &str) -> Result<(Box<dyn Stream>, Welcome), LinkError> {
        if (self.parts.is_revoked)(self.link.peer) {
            return Err(LinkError::Left);
        }
        let wait = self.link.options.connect_timeout;
        let handshake = tokio::time::timeout(wait, self.shake_hands(address));
        handshake.await.unwrap_or(Err(LinkError::HandshakeTimeout(wait)))
    }

    async fn shake_hands(&self, address: &str) -> Result<(Box<dyn Stream>, Welcome), LinkError> {
        let mut stream = self.parts.runtime.connect(address, Some(self.link.peer)).await?;
        let own = &self.link.identity;
        let hello = Hello {
            versions: VersionRange { min: CLUSTER_VERSIONS.min, ..own.versions },
            cluster: Some(own.cluster.0.to_be_bytes().to_vec()),
            peer_kind: PeerKind::Node {
                node: own.node,
                store: own.store,
                incarnation: own.incarnation,
                address: own.address.clone(),
                lane: self.link.lane,
                settings: own.settings.clone(),
                state: self.parts.rebuild.state(),
                remembered: self.parts.rebuild.remembered(self.link.peer),
                generation: self.parts.rebuild.stored_generation(),
                growth: self.parts.rebuild.last_growth(),
            },
            login: None,
        };
        let mut bytes = bytes::BytesMut::new();
        request_frame(Hello::KIND, 1, 0, encode_as(Hello::KIND, &hello)).encode(&mut bytes);
        send(&mut stream, &bytes).await?;
        let mut reader = FrameReader::from_node(&mut stream, LINK_FRAME_LEN_MAX);
        // The peer sends nothing between its `Welcome` and the first request.
        let welcome = self.welcomed(&reader.first_frame().await?)?;
        Ok((stream, welcome))
    }

    fn welcomed(&self, frame: &Frame) -> Result<Welcome, LinkError> {
        if frame.flags.is_error() {
            let error = decode(frame.kind, &frame.body).map_err(|_| LinkError::Handshake)?;
            return Err(LinkError::Refused(error));
        }
        let welcome: Welcome = decode(frame.kind, &frame.body).map_err(|_| LinkError::Handshake)?;
        if welcome.node != self.link.peer {
            let (wanted, found) = (self.link.peer, welcome.node);
            return Err(LinkError::WrongNode { wanted, found });
        }
        let Welcome { state, generation, remembered, .. } = welcome;
        let greeting = Greeting { state, generation, remembered, growth: welcome.growth.clone() };
        self.parts.rebuild.meet(welcome.node, &greeting)?;
        Ok(welcome)
    }

    async fn serve(&self, stream: Box<dyn Stream>, welcome: &Welcome, address: &str) -> LinkError {
        let (read, mut write) = tokio::io::split(stream);
        let (outbox, was_down) = self.opened(welcome);
        if !self.link.reached(address) {
            // The link was closed or redirected while connecting.
            outbox.close();
        }
        let Link { peer, .. } = *self.link;
        self.parts.peer_connections.end_others(peer, welcome.incarnation);
        if was_down {
            self.send_event(PeerEvent::Up(self.link.peer));
            post_to(&self.parts.layout_sync, PeerUp(self.link.peer));
        }
        let written = async {
            while let Some(bytes) = outbox.take().await {
                if let Err(error) = send(&mut write, &bytes).await {
                    return LinkError::Write(error);
                }
                outbox.wrote(bytes.len());
            }
            LinkError::Closed
        };
        let reader = FrameReader::from_node(read, LINK_FRAME_LEN_MAX);
        let error = tokio::select! {
            biased;
            error = self.read(reader) => error,
            error = written => error,
        };
        outbox.close();
        if matches!(error, LinkError::Idle) {
            return error;
        }
        let connected = self.link.connected().take();
        drop(connected);
        self.send_event(if matches!(error, LinkError::Drained) {
            PeerEvent::Drained(peer)
        } else {
            PeerEvent::Down(peer)
        });
        error
    }

    /// Notes the handshake. Returns the outbox, and whether the link was down and not only closed.
    fn opened(&self, welcome: &Welcome) -> (Arc<Outbox>, bool) {
        let mut connected = self.link.connected();
        let was_down = connected.is_none();
        if was_down {
            self.link.outstanding.store(0, Ordering::Relaxed);
        }
        let connected = connected.get_or_insert_with(Connected::closed);
        connected.process = Some(PeerProcess { incarnation: welcome.incarnation, version: welcome.version });
        (Arc::clone(&connected.outbox), was_down)
    }

    async fn read(&self, mut reader: FrameReader<ReadHalf<Box<dyn Stream>>>) -> LinkError {
        let mut frames = Vec::new();
        let mut silence = Silence::default();
        let timeout = self.link.options.idle_timeout;
        let interval = Silence::interval(timeout);
        loop {
            let received = reader.received();
            let outstanding = self.link.outstanding.load(Ordering::Relaxed) > 0;
            let heard = match tokio::time::timeout(interval, reader.frames(&mut frames)).await {
                Ok(Ok(())) => true,
                Ok(Err(error)) => return error.into(),
                // Received bytes count as a sign of life, since a large frame may still be incomplete.
                Err(_) => reader.received() > received,
            };
            match silence.look(heard, outstanding) {
                Look::Wait if silence.is_long_idle() && self.link.close_if_idle() => return LinkError::Idle,
                Look::Wait => {}
                Look::Probe => self.link.probe(),
                Look::Down => return LinkError::Silent(timeout),
            }
            for frame in frames.drain(..) {
                if frame.call == 0
                    && frame.flags.is_error()
                    && matches!(decode(frame.kind, &frame.body), Ok(RequestError::NotServing { .. }))
                {
                    return LinkError::Drained;
                }
                if let Err(error) = self.dispatch(frame) {
                    return error.into();
                }
            }
        }
    }

    /// Dispatches a reply. A malformed reply ends the link, since the reply's operation would otherwise wait for ever.
    fn dispatch(&self, frame: Frame) -> Result<(), DecodeError> {
        let Frame { kind, body, call, flags, .. } = frame;
        if call != 0 {
            self.close_call(call, kind, body, flags);
            return Ok(());
        }
        let peer = self.link.peer;
        let event = match kind {
            ReplicaPut::KIND => PeerEvent::Stored(peer, decode(kind, &body)?),
            ReplicaGet::KIND => PeerEvent::Got(peer, decode(kind, &body)?),
            AcceptorBatch::KIND => PeerEvent::Acceptor(peer, decode(kind, &body)?),
            Forward::KIND => PeerEvent::Forwarded(peer, decode(kind, &body)?),
            _ => {
                tracing::warn!(%peer, %kind, "ignored a reply without a matching request");
                return Ok(());
            }
        };
        self.link.answered(event.items());
        self.send_event(event);
        Ok(())
    }

    fn close_call(&self, call: u64, kind: Kind, body: Bytes, flags: Flags) {
        self.link.answered(1);
        let closed = match &mut *self.link.connected() {
            Some(Connected { calls, .. }) => calls.close(call),
            None => None,
        };
        let Some(waiting) = closed else {
            return;
        };
        let reply = if flags.is_error() {
            Err(decode(kind, &body).map_or_else(CallError::Malformed, CallError::Refused))
        } else {
            Ok(body)
        };
        // The caller may have stopped waiting.
        let _ = waiting.send(reply);
    }

    /// Sends an event to the coordinator of the link's shard, or to the coordinators of all shards that share the link.
    fn send_event(&self, event: PeerEvent) {
        let lanes = usize::from(cartwheel::limits::LINKS_PER_PEER_MAX);
        let mine = (self.shard..self.parts.coordinators.len()).step_by(lanes);
        if mine.len() == 1 {
            return post_to(&self.parts.coordinators[self.shard], event);
        }
        for shard in mine {
            post_to(&self.parts.coordinators[shard], event.only_for(shard));
        }
    }
}
