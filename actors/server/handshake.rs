//! The handshake of a connection: `Hello`, its check, and the reply.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel::admission::{
    Admission, ConnectionLimits, HandshakeCheck, ListenerKind, Protocol, admission, read_hello,
};
use cartwheel::anti_entropy::gc::Greeting;
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, CONNECTIONS_CLOSING_MAX, SESSION_REQUESTS_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::message::frame::Frame;
use cartwheel::message::hello::{Hello, PeerKind, Welcome};
use cartwheel::message::{Message, encode_as};
use cartwheel::node::{ClusterId, IncarnationId, NodeId, ShardId};
use tokio::io::{ReadHalf, WriteHalf};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::accept::{Acceptor, ConnectionState};
use super::client_session::serve_client;
use super::drain::stopping;
use super::peer_session::serve_peer;
use super::refusals::{REPLACED_TIMEOUT, bad_frame, last_frame, refuse, refuse_protocol, refuse_with};
use super::services::Services;
use crate::auth::Caller;
use crate::frames::{FrameReader, ReadError, reply_frame, send};
use crate::runtime::tls::{Accepted, Security};
use crate::runtime::{Listener, Shards, Stream};

/// The timeout for a connection's TLS handshake, `Hello` and login together.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most refused connections that are being sent an error at once. Further connections are closed without an error,
/// so that refusals never hold up the accept loop.
const REFUSALS_MAX: usize = CONNECTIONS_CLOSING_MAX / 2;

type Reader = FrameReader<ReadHalf<Box<dyn Stream>>>;

/// Accepts connections of the framed protocol while the caller's event loop runs, and spreads them over the shards.
pub fn accept_frames(
    services: &Arc<Services>,
    shards: &Arc<dyn Shards>,
    listener: Box<dyn Listener>,
    listener_kind: ListenerKind,
    limits: ConnectionLimits,
) {
    let acceptor = Acceptor::new(listener_kind.name(), Arc::clone(&services.shards.clock), limits);
    let (services, shards) = (Arc::clone(services), Arc::clone(shards));
    let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
    let mut turns = (0..services.shards.shards().max(1)).cycle();
    actix_rt::spawn(acceptor.run(listener, std::future::pending::<()>(), move |arriving, slot| {
        let shard = ShardId(turns.next().unwrap_or(0));
        // A connection over the limit needs a permit to be sent an error. Without a permit it is just closed.
        let Ok(refusal) = (!slot.is_admitted()).then(|| Arc::clone(&refusals).try_acquire_owned()).transpose() else {
            return;
        };
        let services = Arc::clone(&services);
        let run = async move || {
            let address = arriving.address();
            if matches!(listener_kind, ListenerKind::Bridge) {
                arriving.limit_unsent();
            }
            match arriving.attach().await {
                Ok(stream) if refusal.is_some() => refuse(&services, listener_kind, stream, address).await,
                Ok(stream) => serve(services, stream, address, listener_kind, Arc::clone(&slot.state)).await,
                Err(error) => tracing::debug!(%error, "connection closed before it was served"),
            }
            drop((slot, refusal));
        };
        shards.run(shard, Box::new(move || drop(actix_rt::spawn(run()))));
    }));
}

async fn serve(
    services: Arc<Services>,
    stream: Box<dyn Stream>,
    address: IpAddr,
    listener_kind: ListenerKind,
    state: Arc<ConnectionState>,
) {
    let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    let accepted = tokio::select! {
        biased;
        accepted = timeout_at(deadline, services.secure(stream, address)) => accepted,
        () = state.replaced() => return,
    };
    let Ok(Some(Accepted { stream, security })) = accepted else {
        return;
    };
    let (read, write) = tokio::io::split(stream);
    let reader = match listener_kind {
        ListenerKind::Client => FrameReader::from_client(read, CLIENT_FRAME_LEN_MAX),
        ListenerKind::Bridge => FrameReader::from_node(read, CLIENT_FRAME_LEN_MAX),
    };
    let handshake = timeout_at(deadline, shake_hands(&services, reader, listener_kind, (address, &security)));
    let handshake = tokio::select! {
        biased;
        () = state.replaced() => return end_with(services.limit_error(listener_kind), write).await,
        handshake = handshake => handshake,
    };
    match handshake {
        Ok(Handshake::Refused(reader, _)) if let Some(refusal) = Protocol::Native.refusal_of(reader.buffered()) => {
            refuse_protocol(&refusal, write).await;
        }
        Ok(handshake) => handshake.proceed(services, write, state).await,
        Err(_) => {
            let cause = format!("no handshake within {HANDSHAKE_TIMEOUT:?}");
            end_with(RequestError::BadFrame { cause }, write).await;
        }
    }
}

/// Sends an error on a connection that ends before the end of its handshake.
async fn end_with(error: RequestError, mut write: WriteHalf<Box<dyn Stream>>) {
    let mut bytes = BytesMut::new();
    last_frame(error).encode(&mut bytes);
    // The connection ends whether or not the client reads the error.
    let _ = tokio::time::timeout(REPLACED_TIMEOUT, send(&mut write, &bytes)).await;
}

/// The result of a handshake, with the frame that replies to `Hello`.
enum Handshake {
    Client(Reader, Caller, Frame),
    Peer(Reader, (NodeId, IncarnationId), Frame),
    Refused(Reader, Frame),
    /// The connection ended before its first frame.
    Ended,
}

async fn shake_hands(
    services: &Services,
    mut reader: Reader,
    listener_kind: ListenerKind,
    (address, security): (IpAddr, &Security),
) -> Handshake {
    let first = match reader.first_frame().await {
        Ok(first) => first,
        Err(ReadError::Ended(_)) => return Handshake::Ended,
        Err(error) => return Handshake::Refused(reader, last_frame(bad_frame(&error))),
    };
    let refusal = |error| reply_frame(Hello::KIND, first.call, Err(error));
    // Authenticate first: the other checks tell the sender of the cluster's id and settings.
    let mut caller = match authenticate(services, &first, address, security).await {
        Ok(caller) => caller,
        Err(error) => return Handshake::Refused(reader, refusal(error)),
    };
    let (peer_kind, version) = match check_hello(services, &first, listener_kind) {
        Ok(checked) => checked,
        Err(error) => return Handshake::Refused(reader, refusal(error)),
    };
    caller.version = version;
    let welcome = |peer| {
        let welcome = encode_as(Hello::KIND, &welcome(services, peer, version));
        reply_frame(Hello::KIND, first.call, Ok(welcome))
    };
    match peer_kind {
        PeerKind::Client(_) => Handshake::Client(reader, caller, welcome(None)),
        PeerKind::Node { node: peer, incarnation, address, state, remembered, generation, growth, .. } => {
            if let Err(error) = check_duplicate(services, peer, incarnation, address.clone()).await {
                return Handshake::Refused(reader, refusal(error));
            }
            if let Err(error) = services.rebuild.meet(peer, &Greeting { state, generation, remembered, growth }) {
                // An old copy that has forked the layout learns that it is outdated only from our own `Hello`. It can't
                // gossip its address, which is often new.
                if let Some(link) = services.peers.link(peer) {
                    link.also_try(&address);
                }
                let error = services.store_refusal.reply_to(services.identity.node, error);
                return Handshake::Refused(reader, refusal(error));
            }
            Handshake::Peer(reader, (peer, incarnation), welcome(Some(peer)))
        }
    }
}

async fn authenticate(
    services: &Services,
    first: &Frame,
    address: IpAddr,
    security: &Security,
) -> Result<Caller, RequestError> {
    let hello = read_hello(first)?;
    let own = services.identity.cluster.0.to_be_bytes();
    let foreign = hello.cluster.as_deref().filter(|cluster| **cluster != own[..]);
    if let PeerKind::Node { node, .. } = hello.peer_kind {
        services.auth.check_peer(address, security, node)?;
        let has_left = services.shards.ring.read().has_left(node, services.members.current().list());
        // Clusters may share a CA. The node of another cluster must get `WrongCluster`, and not believe that it has left.
        if services.auth.is_on && has_left && foreign.is_none() {
            let error = RequestError::Decommissioned { node };
            services.auth.refuse_certificate(address, &error);
            return Err(error);
        }
    }
    let wanted = foreign.and_then(|cluster| cluster.try_into().ok()).map(u128::from_be_bytes);
    match (services.auth.login(address, security, hello.login).await, wanted) {
        // The user of another cluster must count this node as down, but may not learn the id of this cluster.
        (Err(RequestError::Unauthenticated { .. }), Some(wanted)) => {
            Err(RequestError::WrongCluster { wanted: ClusterId(wanted).to_string(), found: "(hidden)".to_owned() })
        }
        (caller, _) => caller,
    }
}

fn check_hello(
    services: &Services,
    first: &Frame,
    listener_kind: ListenerKind,
) -> Result<(PeerKind, u16), RequestError> {
    if services.drain.is_closing(listener_kind) {
        return Err(stopping(services.identity.node));
    }
    let (ring, gossip) = (services.shards.ring.current(), services.members.current());
    let check = HandshakeCheck {
        node: services.identity.node,
        cluster: services.identity.cluster,
        layout: ring.layout(),
        members: gossip.list(),
        settings: &services.identity.settings,
        versions: services.identity.versions,
    };
    check.check(first, listener_kind)
}

/// Refuses a peer while another live process with its node id replies at the peer's address.
async fn check_duplicate(
    services: &Services,
    peer: NodeId,
    incarnation: IncarnationId,
    address: String,
) -> Result<(), RequestError> {
    let Some(link) = services.peers.link(peer) else {
        return Ok(());
    };
    let at_address = link.incarnation();
    let asked = admission(incarnation, at_address) == Admission::ProbeCurrent;
    let (true, Some(other)) = (asked, at_address) else {
        return Ok(());
    };
    if link.is_responsive().await {
        let error = RequestError::DuplicateNode { node: peer, serving: link.address(), refused: address };
        tracing::error!(%error, "refused a duplicate node");
        return Err(error);
    }
    link.break_off(other);
    Ok(())
}

fn welcome(services: &Services, peer: Option<NodeId>, version: u16) -> Welcome {
    let identity = &services.identity;
    Welcome {
        version,
        cluster: identity.cluster.0.to_be_bytes().to_vec(),
        node: identity.node,
        store: identity.store,
        incarnation: identity.incarnation,
        credits: SESSION_REQUESTS_MAX,
        frame_limit: CLIENT_FRAME_LEN_MAX,
        time_ms: services.cluster_clock.now().0,
        time_unverified: services.cluster_clock.verified().is_none(),
        state: services.rebuild.state(),
        remembered: peer.and_then(|peer| services.rebuild.remembered(peer)),
        generation: services.rebuild.stored_generation(),
        growth: if peer.is_some() { services.rebuild.last_growth() } else { None },
    }
}

impl Handshake {
    async fn proceed(
        self,
        services: Arc<Services>,
        mut write: WriteHalf<Box<dyn Stream>>,
        state: Arc<ConnectionState>,
    ) {
        match self {
            Self::Ended => {}
            Self::Refused(mut reader, refusal) => tokio::select! {
                biased;
                () = state.replaced() => {}
                () = refuse_with(&refusal, &mut reader, write) => {}
            },
            Self::Client(reader, caller, welcome) => {
                serve_client(services, caller, reader, write, state, &welcome).await;
            }
            Self::Peer(reader, peer, welcome) => {
                state.set_peer();
                let mut bytes = BytesMut::new();
                welcome.encode(&mut bytes);
                if send(&mut write, &bytes).await.is_ok() {
                    serve_peer(services, peer, reader, write, state).await;
                }
            }
        }
    }
}
