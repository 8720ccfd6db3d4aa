//! The reply handle of a request.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::admission::usage::Flow;
use cartwheel::key::BucketId;
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, LONG_REPLY_LEN};
use cartwheel::message::client::{ClientReply, GetBatch, RequestError};
use cartwheel::message::{Access, Kind, Message};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::messages::ForwardedItem;
use cartwheel::time::Moment;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::batch_reply::BatchReply;
use super::forwarded_replies::{ForwardedReplies, send_forwarded};
use super::outbox::Outbox;
use super::reply_frame;
use crate::runtime::{Account, Reservation};

/// Delivers exactly one reply: to a client, a slot of a batch, another node, an extension or an actor of this node. A
/// handle that is dropped unused replies `Restarted`, so that every request gets a reply.
#[derive(Debug)]
pub struct ReplyTo {
    node: NodeId,
    target: Option<Destination>,
    /// Whether the request is that of a client or an extension at this node, and so counts for its bucket's usage and limits.
    pub(crate) is_metered: bool,
    /// Whether an earlier request of the same operation has taken the token of the rate limit.
    pub(crate) has_token: bool,
    /// The bucket for which the request was counted.
    pub(crate) bucket: Option<BucketId>,
    /// The memory for a large record and its reply, until the reply is queued.
    pub(crate) reserved: Option<Box<Reservation>>,
    /// The microseconds that the request has waited in the fair queue.
    pub(crate) queued_us: u32,
    /// For the slow log, if the client is on the native port: when the request began, and its key.
    pub(crate) begun: Option<(Moment, Bytes)>,
}

#[derive(Debug)]
enum Destination {
    Client {
        outbox: Arc<Outbox>,
        kind: Kind,
        call: u64,
        bytes: usize,
    },
    BatchSlot {
        batch: Arc<BatchReply>,
        slot: usize,
    },
    Peer {
        outbox: Arc<Outbox>,
        kind: Kind,
        operation: OperationId,
    },
    Local {
        sender: oneshot::Sender<Result<ClientReply, RequestError>>,
        /// The request's credit, which is released with the reply even if the sender has stopped waiting.
        credit: OwnedSemaphorePermit,
        /// For a client of the gateway: the kind of the request, and the memory of the sender's replies.
        replies: Option<(Kind, Arc<Reservation>)>,
    },
}

impl ReplyTo {
    fn new(node: NodeId, target: Option<Destination>, is_metered: bool) -> Self {
        Self { node, target, is_metered, has_token: false, bucket: None, reserved: None, queued_us: 0, begun: None }
    }

    /// A handle that replies on a client's connection. The request holds `bytes` of the connection's credits.
    pub fn client(node: NodeId, outbox: Arc<Outbox>, kind: Kind, call: u64, bytes: usize) -> Self {
        let target = Some(Destination::Client { outbox, kind, call, bytes });
        Self::new(node, target, true)
    }

    /// A handle that replies to one item of a client's batch.
    pub fn batch_slot(node: NodeId, batch: Arc<BatchReply>, slot: usize) -> Self {
        let target = Some(Destination::BatchSlot { batch, slot });
        Self::new(node, target, true)
    }

    /// A handle that replies to a request that another node has forwarded.
    pub fn peer(node: NodeId, outbox: Arc<Outbox>, kind: Kind, operation: OperationId) -> Self {
        let target = Some(Destination::Peer { outbox, kind, operation });
        Self::new(node, target, false)
    }

    /// A handle that replies to an extension or an actor of this node.
    pub fn local(
        node: NodeId,
        sender: oneshot::Sender<Result<ClientReply, RequestError>>,
        credit: OwnedSemaphorePermit,
    ) -> Self {
        let target = Some(Destination::Local { sender, credit, replies: None });
        Self::new(node, target, false)
    }

    /// Makes a local request that of a client: it counts for its bucket, and its reply is added to `replies`.
    pub(crate) fn metered(mut self, has_token: bool, kind: Kind, replies: &Arc<Reservation>) -> Self {
        self.has_token = has_token;
        self.is_metered = true;
        if let Some(Destination::Local { replies: counted, .. }) = &mut self.target {
            *counted = Some((kind, Arc::clone(replies)));
        }
        self
    }

    /// The account that pays for the request; `None` for an actor of this node, and if the sender has reserved the read.
    pub(crate) fn account(&self) -> Option<&Arc<Account>> {
        match self.target.as_ref()? {
            Destination::Client { outbox, .. } | Destination::Peer { outbox, .. } => Some(outbox.account()),
            Destination::BatchSlot { batch, .. } => Some(batch.account()),
            Destination::Local { replies: Some((_, replies)), .. } if !replies.is_for_reads() => {
                Some(replies.account())
            }
            Destination::Local { .. } => None,
        }
    }

    /// Whether the request is from a client of the native port. The other ports log their slow requests themselves.
    pub(crate) fn is_native(&self) -> bool {
        matches!(self.target, Some(Destination::Client { .. } | Destination::BatchSlot { .. }))
    }

    /// The kind and the number of keys of the native request that ends with this reply; `None` within a batch.
    pub(crate) fn ending_request(&self) -> Option<(Kind, usize)> {
        match &self.target {
            Some(Destination::BatchSlot { batch, .. }) => batch.about_to_end(),
            _ => Some((self.client_kind()?, 1)),
        }
    }

    pub(super) fn client_kind(&self) -> Option<Kind> {
        match self.target {
            Some(Destination::Client { kind, .. }) => Some(kind),
            _ => None,
        }
    }

    /// Whether the connection of the request is closed. The credits of local requests outlive their senders.
    pub(crate) fn is_abandoned(&self) -> bool {
        match &self.target {
            Some(Destination::Client { outbox, .. } | Destination::Peer { outbox, .. }) => outbox.is_closed(),
            Some(Destination::BatchSlot { batch, .. }) => batch.is_abandoned(),
            Some(Destination::Local { .. }) | None => false,
        }
    }

    /// The sender of the request, for the fair queue.
    pub(crate) fn flow(&self) -> Flow {
        match &self.target {
            Some(Destination::Client { outbox, .. } | Destination::Peer { outbox, .. }) => outbox.account().flow,
            Some(Destination::BatchSlot { batch, .. }) => batch.account().flow,
            Some(Destination::Local { replies: Some((_, replies)), .. }) => replies.account().flow,
            Some(Destination::Local { replies: None, .. }) | None => Flow::INTERNAL,
        }
    }

    /// Refuses a read of `len` bytes that would wait for memory while its batch holds values. Clients send such items again.
    pub(crate) fn check_wait(&self, len: usize) -> Result<(), RequestError> {
        match &self.target {
            Some(Destination::BatchSlot { batch, .. }) => batch.check_room(len, 0),
            _ => self.check_room(len),
        }
    }

    /// Refuses a read whose reply of `len` bytes would be thrown away.
    pub(crate) fn check_room(&self, len: usize) -> Result<(), RequestError> {
        match &self.target {
            Some(Destination::BatchSlot { batch, .. }) => batch.check_room(len, CLIENT_FRAME_LEN_MAX as usize),
            Some(Destination::Client { outbox, .. }) if outbox.is_closed() => Err(RequestError::overloaded()),
            _ => Ok(()),
        }
    }

    pub(super) fn is_read_batch(&self) -> bool {
        self.client_kind() == Some(GetBatch::KIND)
    }

    /// Whether the client has too many unread bytes for a large reply.
    pub(super) fn is_full(&self) -> bool {
        matches!(&self.target, Some(Destination::Client { outbox, .. }) if outbox.is_full() || !outbox.account().has_room(0))
    }

    pub fn reply(mut self, outcome: Result<ClientReply, RequestError>) {
        if let Some(target) = self.target.take() {
            target.reply(outcome, self.reserved_bytes());
        }
    }

    fn reserved_bytes(&self) -> usize {
        self.reserved.as_ref().map_or(0, |reserved| reserved.bytes())
    }

    /// Sends the reply. A reply to another node is added to the current burst's batch for that node.
    pub fn reply_in(mut self, burst: &mut ForwardedReplies, outcome: Result<ClientReply, RequestError>) {
        match self.target.take() {
            Some(Destination::Peer { outbox, kind, operation }) => {
                let outcome = unless_full(&outbox, kind, encoded(outcome), 0);
                burst.push(outbox, ForwardedItem { operation, outcome });
            }
            Some(target) => target.reply(outcome, self.reserved_bytes()),
            None => {}
        }
    }
}

impl Drop for ReplyTo {
    fn drop(&mut self) {
        if let Some(target) = self.target.take() {
            target.reply(Err(RequestError::Restarted { node: self.node }), 0);
        }
    }
}

impl Destination {
    fn reply(self, mut outcome: Result<ClientReply, RequestError>, reserved: usize) {
        match self {
            Self::Client { outbox, kind, call, bytes } => {
                let outcome = unless_full(&outbox, kind, encoded(outcome), reserved);
                // A closed connection gets no reply, but the request's credits are still released.
                let _ = outbox.push(&reply_frame(kind, call, outcome).in_epoch(outbox.epoch()));
                outbox.request_answered(bytes);
            }
            Self::BatchSlot { batch, slot } => batch.fill(slot, encoded(outcome), reserved),
            Self::Local { sender, credit, replies } => {
                if let (Some((kind, replies)), Ok(reply)) = (replies, &outcome)
                    && !replies.spend(values_len(reply))
                {
                    let len = values_len(reply);
                    if len < LONG_REPLY_LEN || len <= reserved || is_write(kind) || replies.account().has_room(len) {
                        replies.add(len);
                    } else {
                        outcome = Err(RequestError::overloaded());
                    }
                }
                // Release the credit before replying, because the sender may send its next request at once.
                drop(credit);
                // The sender may have stopped waiting.
                let _ = sender.send(outcome);
            }
            Self::Peer { outbox, kind, operation } => {
                let outcome = unless_full(&outbox, kind, encoded(outcome), reserved);
                send_forwarded(&outbox, vec![ForwardedItem { operation, outcome }]);
            }
        }
    }
}

/// The bytes of the values in a reply.
pub(crate) fn values_len(reply: &ClientReply) -> usize {
    match reply {
        ClientReply::Got(got) => got.values.iter().map(|sibling| sibling.value.len()).sum(),
        ClientReply::Put(done) => done.replies.as_ref().map_or(0, Bytes::len),
        ClientReply::Deleted(_) => 0,
        ClientReply::Encoded(bytes) => bytes.len(),
    }
}

fn encoded(outcome: Result<ClientReply, RequestError>) -> Result<Bytes, RequestError> {
    outcome.map(ClientReply::into_bytes)
}

/// Replaces a large reply by `Overloaded` while the receiver, client or node, has too many unread bytes, or no
/// room beyond the `reserved` bytes. An acknowledged write is never replaced, however long its reply, because
/// `Overloaded` tells the client that the request was not started.
fn unless_full(
    outbox: &Outbox,
    kind: Kind,
    outcome: Result<Bytes, RequestError>,
    reserved: usize,
) -> Result<Bytes, RequestError> {
    let len = match &outcome {
        Ok(body) => body.len(),
        Err(error) => error.values_len(),
    };
    if len < LONG_REPLY_LEN || outcome.is_ok() && is_write(kind) {
        return outcome;
    }
    if outbox.is_full() || len > reserved && !outbox.account().has_room(len) {
        return Err(RequestError::overloaded());
    }
    outcome
}

fn is_write(kind: Kind) -> bool {
    kind.entry().is_some_and(|entry| entry.access == Access::Write)
}

#[cfg(test)]
mod tests;
