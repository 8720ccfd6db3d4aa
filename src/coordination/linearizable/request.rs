//! Translates a client's request into an operation on a register, and the operation's outcome into the reply.
//!
//! A *register* is a key of a linearizable bucket. It has one value with a *version* number, which is 0 for an absent
//! key. A *context* is the opaque token that a client gets from a read and passes to its next write. Here the context
//! holds just the version, and is *sealed* with the cluster's secret against forgery.

use bytes::Bytes;
use std::sync::Arc;

use super::poll::Poll;
use super::table::{Table, needs_update_item, not_a_table};
use crate::bucket::Bucket;
use crate::consensus::messages::transaction::{AddressedStep, OnConflict, Step};
use crate::consensus::register::{
    Ballot, Change, Guard, Operation, Outcome, Payload, Port, PortRules, PortWrite, TransactionChange, Verdict,
    WriteUse,
};
use crate::coordination::client_write::{check_store, check_value, wrong_type};
use crate::coordination::request::KeyRequest;
use crate::message::client::{
    self, ClientReply, Condition, Deleted, ErrorKind, Expiry, Explain, Get, Got, ItemAction, ItemCondition, Part, Put,
    PutDone, RequestError, Sibling, Store,
};
use crate::message::{Kind, Message, decode, encode};
use crate::node::NodeId;
use crate::ring::Target;
use crate::time::Moment;
use crate::version::{Context, ContextSecret, RequestId, Stamp};

/// A wildcard version, for the context of a get that asks only for metadata (`Part::Head`). A write with that context
/// replaces any version.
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
    pub(super) is_relayed: bool,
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
    /// Notes that the last attempt of a write may have been applied, or may still be, so that further attempts are
    /// deduplicated. A get is never in doubt.
    pub(super) fn mark_in_doubt(&mut self) {
        self.is_in_doubt = self.operation.is_write();
        self.operation.is_retry = self.is_in_doubt;
    }

    pub(super) fn was_refused_by(&self, owner: NodeId) -> bool {
        self.refusals.iter().any(|(refuser, _)| *refuser == owner)
    }

    /// Whether this is a drainer's get.
    pub(super) fn wants_outbox(&self) -> bool {
        matches!(self.message, KeyRequest::Get(Get { part: Some(Part::Outbox), .. }))
    }

    pub(super) fn reply_to(
        &mut self,
        outcome: Outcome,
        poll: &Poll,
        secret: &ContextSecret,
    ) -> Result<ClientReply, RequestError> {
        let Outcome { verdict, version, mut value, payload } = outcome;
        let wants_outbox = self.wants_outbox();
        if wants_outbox {
            value = None;
        }
        if let Some(payload) = payload {
            match *payload {
                Payload::Commands { replies, len_near_limit } => {
                    return Ok(encoded_reply(version, replies, len_near_limit));
                }
                Payload::Item(reply) => return Ok(encoded_reply(version, encode(&reply), None)),
                Payload::Step(reply) => return Ok(encoded_reply(version, encode(&reply), None)),
                Payload::Outbox(outbox) if wants_outbox => {
                    value = Some(Sibling { value: encode(&outbox), attributes: None, expires_ms: None });
                }
                Payload::Blocked(_) | Payload::Outbox(_) => {}
            }
        }
        match verdict {
            Verdict::Unchanged if matches!(self.message, KeyRequest::Get(Get { part: Some(Part::Ballot), .. })) => {
                let (values, context) = (Vec::from_iter(value), poll.chosen_ballot().0.to_be_bytes().to_vec().into());
                Ok(ClientReply::Got(Got {
                    values,
                    context,
                    explain: None,
                    from_fallbacks: false,
                    version: Some(version),
                }))
            }
            Verdict::Changed(total) => Ok(self.success(version, value, Some(total), secret)),
            Verdict::Unchanged => Ok(self.success(version, value, None, secret)),
            // A retry of an applied Redis or DynamoDB write, whose replies were not kept.
            Verdict::Integer(_) | Verdict::Ok | Verdict::Nil | Verdict::Replies => Err(RequestError::RetryTooLate),
            Verdict::ConditionFailed => {
                let value = value.map(|found| found.value);
                Err(RequestError::ConditionFailed { exists: version > 0, version: Some(version), value })
            }
            Verdict::OutOfRange(total) => Err(out_of_range(&self.operation.change, total)),
            Verdict::NotAnInteger => Err(RequestError::NotAnInteger),
            // Not reached: the proposer keeps a blocked request.
            Verdict::Blocked => Err(RequestError::overloaded()),
        }
    }

    /// The reply to a successful get, put or delete. `changed` is `Some` if the operation has changed the key. After an
    /// increment it holds the new total; otherwise the number inside is ignored.
    fn success(
        &mut self,
        version: u64,
        mut value: Option<Sibling>,
        changed: Option<i64>,
        secret: &ContextSecret,
    ) -> ClientReply {
        let explain = self.explain.take();
        let Target { bucket, key, .. } = &self.target;
        let seal = |version| Context { stamp: Stamp(version), ..Context::default() }.seal(secret, bucket.id, key);
        match &self.message {
            KeyRequest::Get(get) => {
                // Like an HTTP `HEAD`, a head get omits the value. Its context holds the wildcard `ANY_VERSION`, so a
                // write with that context replaces any version instead of being a compare-and-set.
                let is_head = get.part == Some(Part::Head);
                if is_head && let Some(sibling) = &mut value {
                    sibling.value = Bytes::new();
                    sibling.attributes = None;
                }
                let values = Vec::from_iter(value);
                let context = seal(if is_head { ANY_VERSION } else { version });
                ClientReply::Got(Got { values, context, explain, from_fallbacks: false, version: Some(version) })
            }
            KeyRequest::Put(_) => {
                let total = if matches!(self.operation.change, Change::Increment { .. }) { changed } else { None };
                let context = seal(version);
                ClientReply::Put(PutDone { context, explain, found: 0, total, version: Some(version), replies: None })
            }
            KeyRequest::Delete(_) => {
                let found = changed.is_some().into();
                // The context has the version 0, which stands for an absent key.
                ClientReply::Deleted(Deleted { context: seal(0), explain, found, version: Some(version) })
            }
        }
    }
}

/// The reply to a put of Redis commands or of a transaction's step, with their encoded `replies`. The field `total`
/// carries the size of a collection that is near its limit.
fn encoded_reply(version: u64, replies: Bytes, len_near_limit: Option<usize>) -> ClientReply {
    ClientReply::Put(PutDone {
        context: Bytes::new(),
        explain: None,
        found: 0,
        total: len_near_limit.map(|len| len as i64),
        version: Some(version),
        replies: Some(replies),
    })
}

/// The error for an increment of `total` that would pass the client's bound or, without a bound, overflow an `i64`.
fn out_of_range(change: &Change, total: i64) -> RequestError {
    // Only an increment can be out of range. Any other change gets placeholder numbers rather than a panic.
    let Change::Increment { delta, bound, .. } = *change else {
        return RequestError::BoundExceeded { total, delta: 0, bound: i64::MAX };
    };
    let overflow_bound = if delta < 0 { i64::MIN } else { i64::MAX };
    RequestError::BoundExceeded { total, delta, bound: bound.unwrap_or(overflow_bound) }
}

/// Translates a request into an operation on a register, still without a timestamp. Fails if the bucket does not allow
/// the request, or if the context is forged. `Operation::get()` supplies the defaults of the fields that are not set.
pub(super) fn operation_of(
    message: &KeyRequest,
    target: &Target,
    secret: &ContextSecret,
    redis: Option<&Arc<dyn PortRules>>,
    table: Option<&Table<'_>>,
) -> Result<Operation, RequestError> {
    let bucket = &target.bucket;
    match message {
        KeyRequest::Get(Get { part: Some(Part::Elements(_)), .. }) => Err(wrong_type(bucket, "on elements")),
        // A get for the change feed. Its context holds the Paxos ballot of a write in the change log, and the get must
        // not return a record older than that write.
        KeyRequest::Get(Get { part: Some(Part::Settled | Part::Outbox), context, .. }) => {
            let stamp = Context::open(context, secret, bucket.id, &target.key)?.stamp;
            Ok(Operation { stamp, ..Operation::get() })
        }
        KeyRequest::Get(_) => Ok(Operation::get()),
        KeyRequest::Put(Put { operation: client::Operation::TransactionStep(step), .. }) => {
            step_of(step, bucket, table)
        }
        KeyRequest::Put(Put { operation: client::Operation::WriteItem { write, is_retry }, request, .. }) => {
            let table = table.ok_or_else(|| not_a_table(bucket))?;
            let change =
                table.write(write.clone(), if *is_retry { table.retry() } else { WriteUse::Write }, *request)?;
            Ok(Operation { change, request: *request, is_retry: *is_retry, ..Operation::get() })
        }
        _ if bucket.holds_transactions() => Err(written_only_by_nodes(bucket)),
        KeyRequest::Delete(delete) => {
            let guard = guard_of(message, &delete.context, target, secret)?;
            Ok(Operation { change: Change::Delete, guard, request: delete.request, ..Operation::get() })
        }
        KeyRequest::Put(put) => {
            let mut change = change_of(put, bucket, redis)?;
            if let Some(table) = table {
                table.admit(&mut change)?;
            }
            let guard = match &put.operation {
                client::Operation::Store(store) => guard_of(message, &store.context, target, secret)?,
                client::Operation::Commands { version: Some(version), .. } => Guard::Version(*version),
                // The other operations carry no context.
                _ => guard_of(message, &[], target, secret)?,
            };
            Ok(Operation { change, guard, request: put.request, ..Operation::get() })
        }
    }
}

/// Decodes and validates a step of a transaction, and translates it into an operation on a register.
fn step_of(encoded: &[u8], bucket: &Bucket, table: Option<&Table<'_>>) -> Result<Operation, RequestError> {
    let AddressedStep { bucket: id, step } = decode(Put::KIND, encoded).map_err(RequestError::malformed)?;
    // The sender or this node has not heard of a truncation yet.
    if id != bucket.id {
        return Err(RequestError::UnknownBucket { name: bucket.name.clone() });
    }
    if matches!(step, Step::Record(..)) != bucket.holds_transactions() {
        return Err(written_only_by_nodes(bucket));
    }
    let (change, guard) = match step {
        Step::Prepare(prepare) => {
            check_item(prepare.condition.as_ref(), &prepare.action, bucket)?;
            let expiry = Expiry::or_ttl(prepare.expiry, bucket.ttl_ms);
            let mut change = match prepare.action {
                ItemAction::Check => Change::Nothing,
                ItemAction::Store { value, attributes } => Change::Store { value, attributes, expiry },
                ItemAction::Delete => Change::Delete,
                ItemAction::Increment { delta, bound } => Change::Increment { delta, bound, expiry },
                ItemAction::WriteItem { write, is_check } => {
                    let table = table.ok_or_else(|| not_a_table(bucket))?;
                    table.write(write, if is_check { WriteUse::Check } else { WriteUse::Write }, RequestId::new(0))?
                }
            };
            if let Some(table) = table {
                table.admit(&mut change)?;
            }
            let guard = match prepare.condition {
                None => Guard::Always,
                Some(ItemCondition::Exists) => Guard::Exists,
                Some(ItemCondition::Version(version)) => Guard::Version(version),
                Some(ItemCondition::Value(value)) => Guard::Value(value),
            };
            let (owner, on_conflict, returns_value) = (prepare.owner, prepare.on_conflict, prepare.returns_value);
            (TransactionChange::Prepare { owner, change, on_conflict, returns_value }, guard)
        }
        Step::Resolve { attempt, committed, timestamp_ms } => {
            (TransactionChange::Resolve { attempt, committed, timestamp_ms }, Guard::Always)
        }
        Step::Trim { history, up_to } => (TransactionChange::Trim(history, Ballot(up_to)), Guard::Always),
        Step::GetFloor => {
            return Err(RequestError::BadTransaction { cause: "GetFloor is no step of a register".to_owned() });
        }
        Step::Reserve(owner) => (TransactionChange::Lock(owner, OnConflict::Wait), Guard::Always),
        Step::TryReserve(owner) => (TransactionChange::Lock(owner, OnConflict::Reply), Guard::Always),
        Step::Record(attempt, step) => (TransactionChange::Record(attempt, step), Guard::Always),
    };
    Ok(Operation { change: Change::Transaction(Arc::new(change)), guard, ..Operation::get() })
}

/// Checks the item of a transaction against the limits of its bucket.
pub(crate) fn check_item(
    condition: Option<&ItemCondition>,
    action: &ItemAction,
    bucket: &Bucket,
) -> Result<(), RequestError> {
    if bucket.holds_transactions() {
        return Err(written_only_by_nodes(bucket));
    }
    if let Some(ItemCondition::Value(value)) = condition {
        check_value(value, bucket)?;
    }
    if let ItemAction::Store { value, attributes } = action {
        check_store(&Store { value: value.clone(), attributes: attributes.clone(), ..Store::default() }, bucket)?;
    }
    Ok(())
}

fn written_only_by_nodes(bucket: &Bucket) -> RequestError {
    let cause = format!("only transaction records belong into {}, and only nodes write them", bucket.name);
    RequestError::BadTransaction { cause }
}

/// The precondition of a write. `sealed` is the context from the client's earlier read, or empty for a blind write.
fn guard_of(
    message: &KeyRequest,
    sealed: &[u8],
    target: &Target,
    secret: &ContextSecret,
) -> Result<Guard, RequestError> {
    let context = Context::open(sealed, secret, target.bucket.id, &target.key)?;
    let read_version = if sealed.is_empty() { None } else { Some(context.stamp.0) };
    let guard = match (message.condition(), read_version) {
        (Some(Condition::Absent), _) => Guard::Version(0),
        (Some(Condition::Version(version)), _) => Guard::Version(*version),
        (Some(Condition::Value(value)), _) => {
            check_value(value, &target.bucket)?;
            Guard::Value(value.clone())
        }
        (Some(Condition::Unchanged), None) => return Err(RequestError::ContextRequired),
        (Some(Condition::Unchanged), Some(ANY_VERSION)) => Guard::Exists,
        (None, None | Some(ANY_VERSION)) => Guard::Always,
        // A write with a context may replace only the version that its client has read. A register can't keep a
        // concurrent value as a sibling, so the write becomes a compare-and-set.
        (_, Some(version)) => Guard::Version(version),
    };
    Ok(guard)
}

/// What a put does to a register. Fails for an invalid value or command, and for operations that registers lack.
fn change_of(put: &Put, bucket: &Arc<Bucket>, redis: Option<&Arc<dyn PortRules>>) -> Result<Change, RequestError> {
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
        client::Operation::Commands { .. } if bucket.table.is_some() => Err(needs_update_item(bucket)),
        client::Operation::Commands { ref calls, .. } => {
            let Some(port) = Port::of(bucket, redis) else {
                let message = "the proposer's program lacks the rules of Redis commands".to_owned();
                return Err(RequestError::Other { kind: ErrorKind::NotAllowed, message });
            };
            let (key, body) = (put.key.clone(), calls.clone());
            Ok(Change::Port(Arc::new(PortWrite { port, key, body, usage: WriteUse::Write, request: put.request })))
        }
        client::Operation::Add(_) => Err(wrong_type(bucket, "add")),
        client::Operation::UpdateMap(_) => Err(wrong_type(bucket, "on fields")),
        client::Operation::MergeIncrements(_) => Err(wrong_type(bucket, "merge increments")),
        client::Operation::TransactionStep(_) => Err(written_only_by_nodes(bucket)),
        client::Operation::WriteItem { .. } => Err(not_a_table(bucket)),
    }
}
