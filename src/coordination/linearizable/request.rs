//! A client's request for a key of a linearizable bucket: its operation, and the reply to its outcome.

use bytes::Bytes;
use std::sync::Arc;

use crate::bucket::Bucket;
use crate::coordination::client_write::{check_store, check_value, wrong_type};
use crate::coordination::request::KeyRequest;
use crate::message::client::{
    self, ClientReply, Condition, Deleted, Expiry, Explain, Get, Got, Part, Put, PutDone, RequestError, Sibling,
};
use crate::message::{Kind, Message, encode};
use crate::node::NodeId;
use crate::redis::{Call, Environment, Reply};
use crate::register::{Change, Guard, Operation, Outcome, Verdict};
use crate::ring::Target;
use crate::time::Moment;
use crate::version::{Context, ContextSecret, Stamp};

/// The context of a register holds the version that was read. That of [`Part::Head`] holds this, and replaces any version.
const ANY_VERSION: u64 = u64::MAX;

#[derive(Debug)]
pub(super) struct Request<C> {
    /// `None` once the client has its reply.
    pub(super) client: Option<C>,
    pub(super) kind: Kind,
    pub(super) message: KeyRequest,
    pub(super) target: Target,
    pub(super) operation: Operation,
    pub(super) forwarded_by: Option<NodeId>,
    pub(super) started: Moment,
    pub(super) deadline: Moment,
    /// Whether an attempt by this node may have been applied.
    pub(super) is_in_doubt: bool,
    /// The owners that could not propose, with their reasons.
    pub(super) refusals: Vec<(NodeId, RequestError)>,
    pub(super) failures: u32,
    /// The end of the backoff after the last failure.
    pub(super) not_before: Moment,
    pub(super) explain: Option<Box<Explain>>,
}

impl<C> Request<C> {
    /// Notes that the last attempt may have been applied, or may still be.
    pub(super) fn doubt(&mut self) {
        self.is_in_doubt = self.operation.is_write();
        self.operation.is_repeat = self.is_in_doubt;
    }

    pub(super) fn reply_to(&mut self, outcome: Outcome, secret: &ContextSecret) -> Result<ClientReply, RequestError> {
        let Outcome { verdict, version, value, replies } = outcome;
        let replied = |replies| {
            Ok(ClientReply::Put(PutDone {
                context: Bytes::new(),
                explain: None,
                found: 0,
                total: None,
                version: Some(version),
                replies: Some(replies),
            }))
        };
        let number = match verdict {
            Verdict::Changed(number) => Some(number),
            Verdict::Unchanged => None,
            Verdict::Integer(number) => return replied(encode(&[Reply::Integer(number)])),
            Verdict::Ok => return replied(encode(&[Reply::Ok])),
            Verdict::Nil => return replied(encode(&[Reply::Nil])),
            Verdict::Replies => return replied(replies.ok_or(RequestError::RetryTooLate)?),
            Verdict::ConditionFailed => {
                let value = value.map(|found| found.value);
                return Err(RequestError::ConditionFailed { exists: version > 0, version: Some(version), value });
            }
            Verdict::OutOfRange(total) => return Err(out_of_range(&self.operation.change, total)),
            Verdict::NotAnInteger => return Err(RequestError::NotAnInteger),
        };
        let explain = self.explain.take();
        let Target { bucket, key, .. } = &self.target;
        let seal = |version| Context { stamp: Stamp(version), ..Context::default() }.seal(secret, bucket.id, key);
        Ok(match &self.message {
            KeyRequest::Get(Get { part, .. }) => {
                let head = |found| Sibling { value: Bytes::new(), attributes: None, ..found };
                let (value, read) =
                    if *part == Some(Part::Head) { (value.map(head), ANY_VERSION) } else { (value, version) };
                let values = Vec::from_iter(value);
                ClientReply::Got(Got {
                    values,
                    context: seal(read),
                    explain,
                    from_fallbacks: false,
                    version: Some(version),
                })
            }
            KeyRequest::Put(_) => {
                let total = number.filter(|_| matches!(self.operation.change, Change::Increment { .. }));
                ClientReply::Put(PutDone {
                    context: seal(version),
                    explain,
                    found: 0,
                    total,
                    version: Some(version),
                    replies: None,
                })
            }
            KeyRequest::Delete(_) => {
                let found = number.is_some().into();
                ClientReply::Deleted(Deleted { context: seal(0), explain, found, version: Some(version) })
            }
        })
    }
}

fn out_of_range(change: &Change, total: i64) -> RequestError {
    let (delta, bound) = if let Change::Increment { delta, bound, .. } = *change { (delta, bound) } else { (0, None) };
    RequestError::BoundExceeded { total, delta, bound: bound.unwrap_or(if delta < 0 { i64::MIN } else { i64::MAX }) }
}

/// The first attempt of a request, checked against its bucket, and without a stamp.
pub(super) fn operation_of(
    message: &KeyRequest,
    target: &Target,
    secret: &ContextSecret,
) -> Result<Operation, RequestError> {
    let bucket = &target.bucket;
    let (request, change, sealed) = match message {
        KeyRequest::Get(Get { part: Some(Part::Elements(_)), .. }) => return Err(wrong_type(bucket, "on elements")),
        KeyRequest::Get(Get { part: Some(Part::Settled), context, .. }) => {
            let stamp = Context::open(context, secret, bucket.id, &target.key)?.stamp;
            return Ok(Operation { stamp, ..Operation::get() });
        }
        KeyRequest::Get(_) => return Ok(Operation::get()),
        KeyRequest::Delete(delete) => (delete.request, Change::Delete, &delete.context[..]),
        KeyRequest::Put(put @ Put { operation: client::Operation::Store(store), .. }) => {
            (put.request, change_of(put, bucket)?, &store.context[..])
        }
        KeyRequest::Put(put @ Put { operation: client::Operation::Commands { version: Some(version), .. }, .. }) => {
            return Ok(Operation {
                change: change_of(put, bucket)?,
                guard: Guard::Version(*version),
                request: put.request,
                ..Operation::get()
            });
        }
        KeyRequest::Put(put) => (put.request, change_of(put, bucket)?, &[][..]),
    };
    let context = Context::open(sealed, secret, bucket.id, &target.key)?;
    let guard = match (message.condition(), (!sealed.is_empty()).then_some(context.stamp.0)) {
        (Some(Condition::Absent), _) => Guard::Version(0),
        (Some(Condition::Version(version)), _) => Guard::Version(*version),
        (Some(Condition::Value(value)), _) => check_value(value, bucket).map(|()| Guard::Value(value.clone()))?,
        (Some(Condition::Unchanged), None) => return Err(RequestError::ContextRequired),
        (Some(Condition::Unchanged), Some(ANY_VERSION)) => Guard::Exists,
        (None, None | Some(ANY_VERSION)) => Guard::Always,
        // A context replaces only what its client has read, and a register has no room for a sibling.
        (_, Some(version)) => Guard::Version(version),
    };
    Ok(Operation { change, guard, request, ..Operation::get() })
}

fn change_of(put: &Put, bucket: &Bucket) -> Result<Change, RequestError> {
    let expiry = Expiry::or_ttl(put.expiry, bucket.ttl_ms);
    match put.operation {
        client::Operation::Store(ref store) => {
            check_store(store, bucket)?;
            Ok(Change::Store { value: store.value.clone(), attributes: store.attributes.clone(), expiry })
        }
        client::Operation::Increment(delta) => Ok(Change::Increment { delta, bound: None, expiry }),
        client::Operation::IncrementWithin { delta, bound } => {
            Ok(Change::Increment { delta, bound: Some(bound), expiry })
        }
        client::Operation::Commands { ref calls, .. } => {
            let malformed = || RequestError::Malformed {
                kind: Put::KIND.0,
                cause: "unknown or malformed Redis commands".to_owned(),
            };
            let Bucket { ttl_ms, value_len_max, .. } = *bucket;
            let environment = Environment {
                ttl_ms,
                value_len_max,
                seed: u128::from_be_bytes(put.request.0) as u64,
                ..Environment::default()
            };
            Ok(Change::Commands(Arc::new((Call::decode_all(calls).ok_or_else(malformed)?, environment))))
        }
        client::Operation::Add(_) => Err(wrong_type(bucket, "add")),
        client::Operation::MergeIncrements(_) => Err(wrong_type(bucket, "merge increments")),
    }
}
