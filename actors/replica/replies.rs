//! Replies of a replica, collected over a burst.

use std::sync::Arc;

use actix::Addr;
use cartwheel::consensus::messages::register::{AcceptorBatch, AcceptorReplies, AcceptorReply};
use cartwheel::limits::REPLICA_CREDIT_BYTES;
use cartwheel::message::encode;
use cartwheel::message::{Kind, Message};
use cartwheel::node::OperationId;
use cartwheel::replica::messages::{ReplicaGet, ReplicaGot, ReplicaPut, ReplicaStored};
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::ring::layout::View;
use cartwheel::store::ReplicaError;

use super::actor::Requester;
use crate::coordination::actor::{CoordinatorActor, LocalReplies};
use crate::failpoints::{Step, step};
use crate::frames::{Outbox, packed, reply_frame};
use crate::runtime::post;
use cartwheel::version::Stamp;

/// The replies of a burst: replies to the local coordinator, and replies to peers, grouped by connection.
#[derive(Default)]
pub struct ReplicaReplies {
    local: Vec<(OperationId, ReplicaReply)>,
    peers: Vec<PeerReplies>,
}

struct PeerReplies {
    outbox: Arc<Outbox>,
    stored: Vec<OperationId>,
    failed: Vec<(OperationId, ReplicaError)>,
    outranked: Vec<(OperationId, Stamp)>,
    got: Vec<(OperationId, RecordReply)>,
    acceptor: Vec<(OperationId, AcceptorReply)>,
    /// The bytes of the records in the collected replies.
    bytes: usize,
}

impl ReplicaReplies {
    pub fn push(&mut self, requester: Requester, operation: OperationId, reply: ReplicaReply) {
        let outbox = match requester {
            Requester::Coordinator => return self.local.push((operation, reply)),
            Requester::Peer(outbox) => outbox,
            Requester::AntiEntropy(outcomes, number) => {
                if let ReplicaReply::Stored(outcome) = reply {
                    // Anti-entropy may have stopped waiting.
                    let _ = outcomes.try_send((number, outcome));
                }
                return;
            }
        };
        let peer = self.peer(outbox);
        match reply {
            ReplicaReply::Stored(Ok(())) => peer.stored.push(operation),
            ReplicaReply::Stored(Err(error)) => peer.failed.push((operation, error)),
            ReplicaReply::Outranked(stamp) => peer.outranked.push((operation, stamp)),
            ReplicaReply::Got(reply) => peer.got(operation, reply),
            ReplicaReply::Acceptor(reply) => peer.acceptor(operation, reply),
            // Only the shard's own coordinator gets these replies.
            ReplicaReply::Prepared(_)
            | ReplicaReply::Refused(_)
            | ReplicaReply::GotWithLeaf(..)
            | ReplicaReply::Proposed(_)
            | ReplicaReply::Processed(_) => {}
        }
    }

    fn peer(&mut self, outbox: Arc<Outbox>) -> &mut PeerReplies {
        let known = self.peers.iter().position(|peer| Arc::ptr_eq(&peer.outbox, &outbox));
        let at = known.unwrap_or_else(|| {
            self.peers.push(PeerReplies::to(outbox));
            self.peers.len() - 1
        });
        &mut self.peers[at]
    }

    /// Sends all replies: one message to the local coordinator, and a few frames to each peer connection.
    pub fn send(self, view: View, coordinator: &Addr<CoordinatorActor>) {
        if !self.local.is_empty() {
            post(coordinator, LocalReplies(self.local));
        }
        for PeerReplies { outbox, stored, failed, outranked, got, acceptor, .. } in self.peers {
            step(Step::ReplicaReplies);
            if !(stored.is_empty() && failed.is_empty() && outranked.is_empty()) {
                let body = encode(&ReplicaStored { view, stored, failed, outranked });
                push(&outbox, ReplicaPut::KIND, body);
            }
            for items in packed(got, reply_len) {
                let body = encode(&ReplicaGot { view, items });
                push(&outbox, ReplicaGet::KIND, body);
            }
            for items in packed(acceptor, |(_, reply)| reply.record_len()) {
                push(&outbox, AcceptorBatch::KIND, encode(&AcceptorReplies { items }));
            }
        }
    }
}

impl PeerReplies {
    fn to(outbox: Arc<Outbox>) -> Self {
        Self {
            outbox,
            stored: Vec::new(),
            failed: Vec::new(),
            outranked: Vec::new(),
            got: Vec::new(),
            acceptor: Vec::new(),
            bytes: 0,
        }
    }

    fn got(&mut self, operation: OperationId, reply: RecordReply) {
        let reply = (operation, self.bounded(reply));
        self.bytes += reply_len(&reply);
        self.got.push(reply);
    }

    fn acceptor(&mut self, operation: OperationId, mut reply: AcceptorReply) {
        if reply.record_len() > 0 && self.is_full() {
            reply = AcceptorReply::Failed(ReplicaError::Overloaded);
        }
        self.bytes += reply.record_len();
        self.acceptor.push((operation, reply));
    }

    fn is_full(&self) -> bool {
        self.outbox.unwritten() + self.bytes > REPLICA_CREDIT_BYTES
    }

    /// Replaces a record with an error if the peer has too many unread replies, or the record is too large for the
    /// link. Replies without a record are never replaced, so a failure keeps its cause.
    fn bounded(&self, reply: RecordReply) -> RecordReply {
        let RecordReply::Record(record) = reply else {
            return reply;
        };
        if let Err(error) = ReplicaError::unless_it_moves(&record) {
            return RecordReply::Failed(error);
        }
        if self.is_full() {
            return RecordReply::Failed(ReplicaError::Overloaded);
        }
        RecordReply::Record(record)
    }
}

fn reply_len((_, reply): &(OperationId, RecordReply)) -> usize {
    match reply {
        RecordReply::Record(record) => record.len(),
        RecordReply::Same | RecordReply::Absent | RecordReply::Failed(_) => 0,
    }
}

fn push(outbox: &Outbox, kind: Kind, body: bytes::Bytes) {
    // If the push fails, the peer is disconnected, and fails its own operations.
    let _ = outbox.push(&reply_frame(kind, 0, Ok(body)));
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: OperationId = OperationId { shard: 0, start: 0, slot: 0, reuses: 0 };

    /// A peer with more unread replies than its credits cover.
    fn full() -> (PeerReplies, usize) {
        let mut peer = PeerReplies::to(Arc::new(Outbox::between_nodes()));
        let mebibyte = bytes::Bytes::from(vec![0; 1024 * 1024]);
        for _ in 0..100 {
            peer.got(ID, RecordReply::Record(mebibyte.clone()));
        }
        (peer, mebibyte.len())
    }

    /// The burst counts before it is sent: each of these records would pass alone.
    #[test]
    fn a_burst_of_large_records_is_bounded_as_a_whole() {
        let (peer, len) = full();
        let records = peer.got.iter().map(reply_len).filter(|len| *len > 0);
        assert_eq!(records.count(), REPLICA_CREDIT_BYTES / len + 1);
        let overloaded = RecordReply::Failed(ReplicaError::Overloaded);
        assert_eq!(peer.got.last(), Some(&(ID, overloaded)));
    }

    /// A coordinator that got `Overloaded` instead would not repair the corrupt copy.
    #[test]
    fn a_peer_over_its_credits_still_gets_a_corrupt_error_instead_of_overloaded() {
        let (mut peer, _) = full();
        let corrupt = RecordReply::Failed(ReplicaError::Corrupt);
        peer.got(ID, corrupt.clone());
        assert_eq!(peer.got.last(), Some(&(ID, corrupt)));
    }
}
