//! Events of a link, for the coordinators that use the link.

use actix::Message;
use cartwheel::consensus::messages::register::AcceptorReplies;
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::messages::{Forwarded, ReplicaGot, ReplicaStored};

/// A reply from a peer, or a state change of its link.
#[derive(Message)]
#[rtype(result = "()")]
pub enum PeerEvent {
    Up(NodeId),
    /// The link is down, and its requests in flight get no reply.
    Down(NodeId),
    /// Like `Down`, but the peer has started no forwarded request that it has not answered.
    Drained(NodeId),
    /// The results of writes.
    Stored(NodeId, ReplicaStored),
    /// The results of reads.
    Got(NodeId, ReplicaGot),
    /// The replies to forwarded requests.
    Forwarded(NodeId, Forwarded),
    Acceptor(NodeId, AcceptorReplies),
}

/// The link to a peer has come up: the peer may know buckets that this node does not know.
#[derive(Message)]
#[rtype(result = "()")]
pub struct PeerUp(pub NodeId);

impl PeerEvent {
    /// The number of requests in flight that the event completes.
    pub fn items(&self) -> usize {
        match self {
            Self::Up(_) | Self::Down(_) | Self::Drained(_) => 0,
            Self::Stored(_, stored) => stored.stored.len() + stored.failed.len(),
            Self::Got(_, got) => got.items.len(),
            Self::Forwarded(_, forwarded) => forwarded.items.len(),
            Self::Acceptor(_, replies) => replies.items.len(),
        }
    }

    /// The items of the event that belong to one shard.
    pub fn only_for(&self, shard: usize) -> Self {
        let mine = |operation: &OperationId| usize::from(operation.shard) == shard;
        match self {
            Self::Up(peer) => Self::Up(*peer),
            Self::Down(peer) => Self::Down(*peer),
            Self::Drained(peer) => Self::Drained(*peer),
            Self::Stored(peer, stored) => {
                let mut stored = stored.clone();
                stored.stored.retain(mine);
                stored.failed.retain(|(operation, _)| mine(operation));
                stored.outranked.retain(|(operation, _)| mine(operation));
                Self::Stored(*peer, stored)
            }
            Self::Got(peer, got) => {
                let mut got = got.clone();
                got.items.retain(|(operation, _)| mine(operation));
                Self::Got(*peer, got)
            }
            Self::Forwarded(peer, forwarded) => {
                let mut forwarded = forwarded.clone();
                forwarded.items.retain(|item| mine(&item.operation));
                Self::Forwarded(*peer, forwarded)
            }
            Self::Acceptor(peer, replies) => {
                let items = replies.items.iter().filter(|(operation, _)| mine(operation)).cloned().collect();
                Self::Acceptor(*peer, AcceptorReplies { items })
            }
        }
    }
}
