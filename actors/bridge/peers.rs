//! Calls to nodes: one request, one reply.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::LINKS_PER_PEER_MAX;
use cartwheel::message::{Message, Sender, TableEntry, decode, decode_exact, encode_as};
use cartwheel::node::{NodeId, ShardId};

use super::call_error::CallError;
use super::link::{Link, Upkeep};
use super::router::Router;
use crate::runtime::Snapshot;

/// The default timeout of a call, far more than a healthy node needs.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Peers {
    node: NodeId,
    links: Snapshot<ShardLinks>,
    /// The local handlers. They are set after construction, because the handlers themselves need `Peers`.
    router: Arc<OnceLock<Arc<Router>>>,
    callers: Callers,
}

/// Who makes the calls (the node or an extension), which determines the allowed message kinds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Callers {
    Node,
    Extension,
}

impl Peers {
    pub fn new(node: NodeId, links: Snapshot<ShardLinks>) -> Self {
        Self { node, links, router: Arc::default(), callers: Callers::Node }
    }

    /// Sets the handlers for calls that this node makes to itself.
    pub fn handle_locally(&self, router: Router) -> Arc<Router> {
        Arc::clone(self.router.get_or_init(|| Arc::new(router)))
    }

    /// A handle that may send only extension messages.
    pub fn for_extensions(self) -> Self {
        Self { callers: Callers::Extension, ..self }
    }

    pub fn own(&self) -> NodeId {
        self.node
    }

    /// The currently known peers: the members of the layout, and nodes that are waiting to join.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        let nodes: Vec<NodeId> = self.links.read().keys().copied().collect();
        nodes.into_iter()
    }

    /// The peers that get this node's periodic queries: all in a small cluster, and a few in a large one.
    pub fn watched(&self) -> Vec<NodeId> {
        self.links.read().values().filter(|link| link.upkeep() == Upkeep::Watched).map(|link| link.peer()).collect()
    }

    pub(crate) fn links(&self) -> Arc<ShardLinks> {
        self.links.current()
    }

    pub fn link(&self, peer: NodeId) -> Option<Arc<Link>> {
        self.links.read().get(&peer).cloned()
    }

    /// Calls a node. A call to this node is not encoded; a call to a peer goes over the peer's link.
    pub async fn call<M>(&self, node: NodeId, message: M) -> Result<M::Reply, CallError>
    where
        M: Message + 'static,
        M::Reply: 'static,
    {
        self.call_within(node, message, CALL_TIMEOUT).await
    }

    /// Like `call`, with a given timeout.
    pub async fn call_within<M>(&self, node: NodeId, message: M, wait: Duration) -> Result<M::Reply, CallError>
    where
        M: Message + 'static,
        M::Reply: 'static,
    {
        if self.callers == Callers::Extension && !M::KIND.is_of_extensions() {
            return Err(CallError::NotOfExtensions { kind: M::KIND });
        }
        if node == self.node {
            let router = self.router.get().ok_or(CallError::Unreachable { peer: node })?;
            let handled = tokio::time::timeout(wait, router.local(message, wait)).await;
            return handled.unwrap_or(Err(CallError::TimedOut { peer: node, wait }));
        }
        let link = self.link(node).ok_or(CallError::Unreachable { peer: node })?;
        let body: Bytes = link.call(M::KIND, encode_as(M::KIND, &message), wait).await?;
        // This node would store or pass on a layout or a member without the fields that it does not know.
        let reply = if const {
            matches!(M::KIND.entry(), Some(TableEntry { sender: Sender::Node, .. })) && M::KIND.has_named_fields()
        } {
            decode_exact(M::KIND, &body)
        } else {
            decode(M::KIND, &body)
        };
        reply.map_err(CallError::Malformed)
    }
}

/// The links of one lane, by peer. A lane is the set of links that a shard sends over.
pub type ShardLinks = BTreeMap<NodeId, Arc<Link>>;

/// The links of every lane. Each shard has its own lane, unless there are more shards than links per peer.
///
/// Peers come and go, so readers do not cache the links. Readers load the current links from the lane's snapshot, at
/// most once per burst. Only the [`LinkKeeper`](super::LinkKeeper) writes the snapshot.
#[derive(Clone)]
pub struct Links(Arc<[Snapshot<ShardLinks>]>);

impl Links {
    /// Empty lanes for a node with `shards` shards.
    pub fn new(shards: u16) -> Self {
        let lanes = 0..shards.clamp(1, LINKS_PER_PEER_MAX);
        Self(lanes.map(|_| Snapshot::new(ShardLinks::new())).collect())
    }

    /// The lane that a shard sends over.
    pub fn lane(&self, shard: ShardId) -> &Snapshot<ShardLinks> {
        &self.0[shard.index() % self.0.len()]
    }

    /// Ends the reconnect backoff of all links to a peer.
    pub fn reconnect(&self, peer: NodeId) {
        let links = self.0.iter().filter_map(|lane| lane.read().get(&peer).cloned());
        links.filter(|link| !link.is_up()).for_each(|link| link.changed.notify_one());
    }

    pub fn lanes(&self) -> &[Snapshot<ShardLinks>] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use cartwheel::gossip::messages::clock::{ClockQuery, ClockReading};
    use cartwheel::message::client::RequestError;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_call_to_the_local_node_times_out_like_any_other() {
        let mut router = Router::default();
        router.route(|_: ClockQuery| pending());
        let own = NodeId(1);
        let peers = Peers::new(own, Snapshot::new(ShardLinks::new()));
        peers.handle_locally(router);
        let asked = tokio::time::timeout(2 * CALL_TIMEOUT, peers.call(own, ClockQuery {})).await;
        let (peer, wait) = (own, CALL_TIMEOUT);
        let expected = CallError::TimedOut { peer, wait };
        assert_eq!(asked.expect("it ends").unwrap_err(), expected);
    }

    #[tokio::test]
    async fn an_extension_cannot_send_internal_node_messages() {
        let mut router = Router::default();
        router.route(|_: ClockQuery| async { Ok(ClockReading { wall_ms: 7, verified_ms: None, jump: None }) });
        let own = NodeId(1);
        let peers = Peers::new(own, Snapshot::new(ShardLinks::new()));
        peers.handle_locally(router);
        let reading = peers.call(own, ClockQuery {}).await.unwrap();
        assert_eq!(reading.wall_ms, 7);
        let peers = peers.for_extensions();
        for node in [own, NodeId(2)] {
            let refused = peers.call(node, ClockQuery {}).await.unwrap_err();
            let kind = ClockQuery::KIND;
            assert_eq!(refused, CallError::NotOfExtensions { kind });
            let unknown = RequestError::UnknownKind { kind: kind.0 };
            assert_eq!(refused.into_refusal(), unknown);
        }
    }
}
