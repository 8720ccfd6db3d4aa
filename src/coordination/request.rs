//! Client requests, as input of a coordinator.

use bytes::Bytes;

use crate::message::client::{Condition, Delete, Get, Put, RequestError};
use crate::message::client::{Operation, Part, RecordMerge};
use crate::message::{Kind, Message, decode, encode};
use crate::node::NodeId;
use crate::replica::messages::Forward;
use crate::time::Moment;
use crate::version::Issued;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    Get(Get),
    Put(Put),
    Delete(Delete),
}

/// A request with its reply handle, deadline and origin.
#[derive(Clone, Debug)]
pub struct ClientRequest<C> {
    pub client: C,
    pub key_request: KeyRequest,
    /// The time at which the client stops waiting.
    pub deadline: Moment,
    /// Whether the request may have been sent before, to any node.
    pub repeated: bool,
    /// The node that forwarded the request, if any. Only a request for a register is forwarded again.
    pub forwarded_by: Option<NodeId>,
    /// Whether the forwarding node can't reach the key's proposer, and this node should pass the request on.
    pub is_relayed: bool,
}

/// An encoded request, for forwarding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedRequest {
    pub kind: Kind,
    pub body: Bytes,
}

impl<C> ClientRequest<C> {
    pub(super) fn kind(&self) -> Kind {
        match self.forwarded_by {
            Some(_) => Forward::KIND,
            None => self.key_request.kind(),
        }
    }
}

impl KeyRequest {
    pub fn decode(kind: Kind, body: &[u8]) -> Result<Self, RequestError> {
        let key_request = match kind {
            Get::KIND => decode(kind, body).map(Self::Get),
            Put::KIND => decode(kind, body).map(Self::Put),
            Delete::KIND => decode(kind, body).map(Self::Delete),
            Kind(kind) => return Err(RequestError::UnknownKind { kind }),
        };
        key_request.map_err(RequestError::malformed)
    }

    /// Whether the request may change the record. The outcome of such a request is unknown until a reply arrives.
    pub fn is_write(&self) -> bool {
        match self {
            Self::Get(_) => false,
            Self::Put(_) | Self::Delete(_) => true,
        }
    }

    pub fn condition(&self) -> Option<&Condition> {
        match self {
            Self::Put(Put { operation: Operation::Store(store), .. }) => store.condition.as_ref(),
            Self::Get(_) | Self::Put(_) => None,
            Self::Delete(delete) => delete.condition.as_ref(),
        }
    }

    pub fn issued(&self) -> Option<Issued> {
        match self {
            Self::Get(_) => None,
            Self::Put(put) => put.issued,
            Self::Delete(delete) => delete.issued,
        }
    }

    /// Stamps a write. `outranking`, the context from an `Outranked` error, replaces the write's context if given.
    pub fn issue(&mut self, stamp: Issued, outranking: Option<Bytes>) {
        let (issued, context) = match self {
            Self::Get(_) => return,
            Self::Put(Put { issued, operation: Operation::Store(store), .. }) => (issued, Some(&mut store.context)),
            Self::Put(put) => (&mut put.issued, None),
            Self::Delete(delete) => (&mut delete.issued, Some(&mut delete.context)),
        };
        *issued = Some(stamp);
        if let Some((context, outranking)) = context.zip(outranking) {
            *context = outranking;
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::Get(_) => Get::KIND,
            Self::Put(_) => Put::KIND,
            Self::Delete(_) => Delete::KIND,
        }
    }

    /// The permission that the request needs: the role for a message kind, on one bucket or (`None`) on all. Raw
    /// increments and transaction steps need that of `RecordMerge`: they could hide the later increments of others, or
    /// break any transaction.
    pub fn needed_role(&self) -> (Kind, Option<&str>) {
        match self {
            Self::Put(Put { operation: Operation::MergeIncrements(_) | Operation::TransactionStep(_), .. }) => {
                (RecordMerge::KIND, None)
            }
            _ => (self.kind(), Some(self.bucket())),
        }
    }

    /// The request as the kind and body of a frame.
    pub fn encoded(&self) -> EncodedRequest {
        let body = match self {
            Self::Get(get) => encode(get),
            Self::Put(put) => encode(put),
            Self::Delete(delete) => encode(delete),
        };
        let kind = self.kind();
        EncodedRequest { kind, body }
    }

    pub fn bucket(&self) -> &str {
        match self {
            Self::Get(get) => &get.bucket,
            Self::Put(put) => &put.bucket,
            Self::Delete(delete) => &delete.bucket,
        }
    }

    pub fn key(&self) -> &Bytes {
        match self {
            Self::Get(get) => &get.key,
            Self::Put(put) => &put.key,
            Self::Delete(delete) => &delete.key,
        }
    }

    /// The bytes of memory that the request holds while in flight.
    pub fn len(&self) -> usize {
        let context_and_value = match self {
            Self::Get(Get { context, part: Some(Part::Elements(elements)), .. }) => {
                context.len() + elements.iter().map(Bytes::len).sum::<usize>()
            }
            Self::Get(get) => get.context.len(),
            Self::Put(put) => put.operation.bytes(),
            Self::Delete(delete) => delete.context.len(),
        };
        let expected = if let Some(Condition::Value(value)) = self.condition() { value.len() } else { 0 };
        context_and_value + self.key().len() + expected
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
