//! The operations of the typed workload on its linearizable bucket.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{Bucket, Context, Error, Item, ItemFailure, ItemResult, RequestError, Written};

use super::cluster::Cluster;
use super::typed_client::Plain;
use super::{http_client, redis_client};
use crate::dice::Dice;
use crate::history::{BucketKey, Does, Expects, NEVER, RegisterCall, Told, TypedBucket, TypedWrite};

/// Each write of unknown outcome doubles the checker's search, so writes move on to another key after this many.
const UNKNOWN_MAX: usize = 7;

/// A client of registers, with the options of its next operation.
pub(super) struct Registers<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) bucket: Bucket,
    pub(super) timeout: Duration,
    pub(super) ttl: Option<Duration>,
    /// The node that gets a plain write over HTTP.
    pub(super) http: Option<u64>,
    /// The node that gets the operation as a Redis command.
    pub(super) redis: Option<u64>,
}

impl Registers<'_> {
    pub(super) async fn step(&self, dice: &mut Dice) {
        let kind = *dice.pick(&["count", "name", "lock"]);
        let (generation, known) = self.newest(kind);
        let key = format!("{kind}-{generation}");
        let value = format!("value-{}", self.cluster.history.borrow().register_calls.len());
        let expects = match (dice.below(5), known) {
            (0 | 1, Some(Told::Found(_, Some(value)))) => Expects::Value(value),
            (0..3, Some(told)) => Expects::Version(told.version().unwrap_or(0)),
            (3, _) => Expects::Version(0),
            _ => Expects::Anything,
        };
        match (dice.below(20), kind) {
            (0, _) => self.call(&format!("{kind}-{}", dice.below(generation + 1)), Does::Get, Expects::Anything).await,
            (1..7, _) => self.call(&key, Does::Get, Expects::Anything).await,
            (7, _) | (8..12, "lock") => self.call(&key, Does::Delete, expects).await,
            (_, "count") => {
                self.call(
                    &key,
                    Does::Add(dice.between(1, 9).cast_signed(), dice.one_in(3).then_some(40)),
                    Expects::Anything,
                )
                .await
            }
            _ => self.call(&key, Does::Put(value, self.ttl.filter(|_| kind == "lock")), expects).await,
        };
    }

    /// Sends a transaction, and records each item as an operation on its key. So intents meet leases, feeds, backups,
    /// quotas and truncations.
    pub(super) async fn transact(&self, dice: &mut Dice) {
        let history = &self.cluster.history;
        let (first, asked) = (history.borrow().register_calls.len(), self.cluster.now());
        let mut calls = Vec::new();
        for kind in ["count", *dice.pick(&["name", "lock"])] {
            let (generation, known) = self.newest(kind);
            let version = known.and_then(|told| told.version()).unwrap_or(0);
            let ttl = if kind == "lock" { self.ttl } else { None };
            let put = Does::Put(format!("value-{}", first + 1), ttl);
            let (does, expects) = match (kind, dice.below(4)) {
                ("count", _) => {
                    (Does::Add(dice.between(1, 9).cast_signed(), dice.one_in(3).then_some(40)), Expects::Anything)
                }
                (_, 0) if version > 0 => (Does::Delete, Expects::Version(version)),
                (_, 1) => (put, Expects::Version(version)),
                _ => (put, Expects::Anything),
            };
            let (key, context) = (format!("{kind}-{generation}"), Bytes::new());
            history.borrow_mut().typed_keys.insert(BucketKey::new(TypedBucket::Registers.name(), &key));
            calls.push(RegisterCall { key, asked, ended: NEVER, does, expects, told: Told::Unknown, context });
        }
        history.borrow_mut().register_calls.extend(calls.clone());
        let result =
            self.bucket.client().transact(calls.iter().map(|call| self.item(call))).timeout(self.timeout).await;
        self.cluster.note(&format!("since {}: transaction {calls:?}: {result:?}", asked.as_micros()));
        if result.is_ok() {
            self.cluster.happened("a transaction on registers");
        }
        let history = &mut *history.borrow_mut();
        // As a Redis reply, the reply has no context, so the checker can place it only in the first life of the bucket.
        let is_first_life = history.commands.iter().all(|command| command.empties != Some(TypedBucket::Registers));
        for (index, call) in history.register_calls[first..][..calls.len()].iter_mut().enumerate() {
            call.ended = self.cluster.now();
            call.told = match told_of_item(index, &call.does, &result) {
                Told::Written(..) | Told::Applied(_) if !is_first_life => Told::Unknown,
                told => told,
            };
        }
    }

    fn item(&self, RegisterCall { key, does, expects, .. }: &RegisterCall) -> Item {
        let mut item = self.bucket.item(key).no_expiry();
        if let Expects::Version(version) = expects {
            item = item.if_version(*version);
        }
        match does {
            Does::Put(value, Some(ttl)) => item.put(value.clone()).ttl(*ttl),
            Does::Put(value, None) => item.put(value.clone()),
            Does::Add(delta, Some(bound)) => item.add_within(*delta, *bound),
            Does::Add(delta, None) => item.add(*delta),
            Does::Delete | Does::Get | Does::Backup => item.delete(),
        }
    }

    /// The first key of a kind that still takes writes, and the last version that any client has seen of it.
    fn newest(&self, kind: &str) -> (u64, Option<Told>) {
        let history = self.cluster.history.borrow();
        let of = |generation| {
            let key = format!("{kind}-{generation}");
            history.register_calls.iter().filter(move |call| call.key == key).map(|call| &call.told)
        };
        let has_room = |generation: &u64| of(*generation).filter(|told| **told == Told::Unknown).count() < UNKNOWN_MAX;
        let generation = (0..u64::MAX).find(has_room).unwrap_or(0);
        (generation, of(generation).rfind(|told| told.version().is_some()).cloned())
    }

    /// Sends and records an operation. Returns whether it has succeeded.
    pub(super) async fn call(&self, key: &str, does: Does, expects: Expects) -> bool {
        let history = &self.cluster.history;
        // A killed client leaves this result.
        let told = if does == Does::Get { Told::Refused } else { Told::Unknown };
        let asked = self.cluster.now();
        let mut call =
            RegisterCall { key: key.to_owned(), asked, ended: NEVER, does, expects, told, context: Bytes::new() };
        let index = history.borrow().register_calls.len();
        history.borrow_mut().register_calls.push(call.clone());
        history.borrow_mut().typed_keys.insert(BucketKey::new(TypedBucket::Registers.name(), key));
        let result = self.send(&call).await;
        call.ended = self.cluster.now();
        match &result {
            Ok((told, context)) => {
                (call.told, call.context) = (told.clone(), Bytes::copy_from_slice(context.as_bytes()))
            }
            Err(error) => call.told = Told::of_error(error.refusal(), error.outcome_is_unknown()),
        }
        self.cluster.happened(match (&call.does, &call.told) {
            (_, Told::Unknown) => "a linearizable write of unknown outcome",
            (_, Told::Refused) => "a linearizable request that was refused",
            (_, Told::Value(_) | Told::Applied(_) | Told::Unchanged) => "a Redis command",
            (_, Told::AtBound(_)) => "an increment that met its bound",
            (Does::Get, _) => "a linearizable get",
            (_, Told::Found(..)) => "a compare-and-set that failed",
            (_, Told::Written(..)) => "a linearizable write",
        });
        let RegisterCall { does, expects, told, .. } = &call;
        let error = result.as_ref().err().map(ToString::to_string).unwrap_or_default();
        self.cluster.note(&format!("since {}: {key} {does:?} if {expects:?}: {told:?} {error}", asked.as_micros()));
        history.borrow_mut().register_calls[index] = call;
        result.is_ok()
    }

    /// A Redis reply has no context, so the checker can place it only in the first life of the bucket.
    async fn send_as_redis(&self, call: &RegisterCall) -> Option<Told> {
        let history = || self.cluster.history.borrow();
        let is_first_life = || history().commands.iter().all(|command| command.empties != Some(TypedBucket::Registers));
        let is_placed = history().register_calls.iter().any(|own| own.key == call.key && !own.context.is_empty());
        let may_take_bucket_ttl = self.ttl.is_some() && matches!(call.does, Does::Put(_, None) | Does::Add(..));
        let node = self.redis.filter(|_| is_first_life() && is_placed && !may_take_bucket_ttl)?;
        let told =
            redis_client::send(self.cluster, node, &call.does, &redis_client::command_of(call)?, self.timeout).await;
        Some(if is_first_life() { told } else { call.told.clone() })
    }

    async fn send(&self, call: &RegisterCall) -> Result<(Told, Context), Error> {
        if let Some(told) = self.send_as_redis(call).await {
            return Ok((told, Context::default()));
        }
        if call.does == Does::Get {
            let object = self.bucket.get(&call.key).timeout(self.timeout).await?;
            return Ok((Told::found(object.version.unwrap_or(u64::MAX), object.value()?), object.context));
        }
        let (written, total) = match self.http.zip(as_plain(call)) {
            Some((node, plain)) => {
                let write = TypedWrite::to(&BucketKey::new(self.bucket.name(), &call.key), true);
                let sent =
                    http_client::send(self.cluster, node, (&write, &plain), Some("never".to_owned()), self.timeout);
                sent.await?.ok_or(Error::NoEndpoints)?
            }
            None => self.write(call).await?,
        };
        Ok((Told::Written(written.version.unwrap_or(0), total), written.context))
    }

    async fn write(
        &self,
        RegisterCall { key, does, expects, .. }: &RegisterCall,
    ) -> Result<(Written, Option<i64>), Error> {
        macro_rules! send {
            ($request:expr) => {{
                let request = $request.timeout(self.timeout);
                match expects {
                    Expects::Anything => request.await?,
                    Expects::Version(version) => request.if_version(*version).await?,
                    Expects::Value(value) => request.if_value(value.clone()).await?,
                }
            }};
        }
        Ok(match does {
            Does::Put(value, Some(ttl)) => (send!(self.bucket.put(key, value.clone()).ttl(*ttl)), None),
            Does::Put(value, None) => (send!(self.bucket.put(key, value.clone()).no_expiry()), None),
            Does::Add(delta, bound) => {
                let add = self.bucket.counter(key).add(*delta).no_expiry().timeout(self.timeout);
                let added = bound.iter().fold(add, |add, bound| add.bound(*bound)).await?;
                (added.written, Some(added.total))
            }
            _ => (send!(self.bucket.delete(key)), None),
        })
    }
}

fn told_of_item(index: usize, does: &Does, result: &Result<Vec<ItemResult>, Error>) -> Told {
    let error = match result {
        Ok(_) if *does == Does::Delete => return Told::Applied(None),
        Ok(results) => return Told::Written(results[index].version, results[index].total),
        Err(error) => error,
    };
    match error.refusal() {
        _ if error.outcome_is_unknown() => Told::Unknown,
        Some(RequestError::TransactionFailed { item, failure }) if *item as usize == index => match failure {
            ItemFailure::ConditionFailed { version } => Told::Found(*version, None),
            ItemFailure::BoundExceeded { total } => Told::AtBound(*total),
            ItemFailure::NotAnInteger => Told::Refused,
        },
        _ => Told::Refused,
    }
}

fn as_plain(call: &RegisterCall) -> Option<Plain> {
    match (call.expects == Expects::Anything).then_some(&call.does)? {
        Does::Put(value, None) => Some(Plain::Replace(value.clone())),
        Does::Delete => Some(Plain::Delete),
        Does::Add(delta, None) => Some(Plain::Increment(*delta)),
        _ => None,
    }
}
