//! The records of a bulk load (BACKUP.md, "Bulk loads").
//!
//! A record depends only on its item, the item's number and the load. So any node builds the same record for a retry,
//! and owners may merge the records in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::client_write::{check_value, wrong_type};
use crate::bucket::{Bucket, ValueType};
use crate::consensus::register::{Ballot, PortRules, Register, Round, Voters};
use crate::limits::{ATTRIBUTES_LEN_MAX, FIELD_NAME_LEN_MAX, LOAD_ITEMS_MAX};
use crate::map::FieldType;
use crate::message::Message;
use crate::message::client::{Expiry, LoadItem, LoadValue, LoadWrite, RequestError, Sibling};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::Load;
use crate::store::SliceId;
use crate::time::WallTime;
use crate::version::crdt::{counter, map};
use crate::version::{
    Attributes, ConflictRule, Dot, Extras, History, Origin, Record, RequestId, Stamp, Value, Version,
};

/// The low bits of a dot's counter number the values of an item.
const VALUE_BITS: u32 = 16;

/// The age of a load's first timestamp, so that the writes after the load win even if their clocks are behind.
const STAMP_AGE_MS: u64 = 2_000;

/// The records of one request.
#[derive(Debug, Default)]
pub struct LoadBatch {
    /// Keys with their records.
    pub by_owner: BTreeMap<NodeId, Vec<(Bytes, Bytes)>>,
    pub refused: Vec<(u32, RequestError)>,
    voters: BTreeMap<SliceId, Voters>,
    /// The bucket's write level, which may be above a majority.
    w: u8,
}

impl LoadBatch {
    /// `rules` are those of tables. Fails if the ring lacks the load.
    pub fn new(ring: &Ring, write: LoadWrite, rules: Option<&Arc<dyn PortRules>>) -> Result<Self, RequestError> {
        let load = ring.leases().loads.get(&write.load).filter(|load| load.name == write.name);
        let (Some(load), Some(bucket)) = (load, ring.bucket_of(write.load)) else {
            return Err(RequestError::UnknownBucket { name: format!("id {}", write.load.0) });
        };
        if write.first.saturating_add(write.items.len() as u64) > LOAD_ITEMS_MAX {
            return Err(malformed(format!("a load has at most {LOAD_ITEMS_MAX} items")));
        }
        let builder = Builder { load, bucket, rules };
        let mut batch = Self { w: bucket.w.count(), ..Self::default() };
        for (position, item) in (0..).zip(write.items) {
            let (key, number) = (item.key.clone(), write.first + u64::from(position));
            let built = ring.locate(&bucket.name, &key).and_then(|target| Ok((target, builder.record(item, number)?)));
            let (slice, record) = match built {
                Ok((target, record)) => (target.stored.slice(), record),
                Err(refusal) => {
                    batch.refused.push((position, with_name(refusal, &load.name)));
                    continue;
                }
            };
            let voters = batch.voters.entry(slice).or_insert_with(|| Voters::of(ring.layout(), slice));
            for place in voters.all().iter() {
                batch.by_owner.entry(voters.node(place)).or_default().push((key.clone(), record.clone()));
            }
        }
        Ok(batch)
    }

    /// Checks that the owners which have stored their records are a majority for every key, and meet its write level.
    pub fn check_quorums(&self, stored: &BTreeSet<NodeId>) -> Result<(), RequestError> {
        for voters in self.voters.values() {
            let (places, owners) = (voters.places(|node| stored.contains(&node)), voters.all().len());
            let required = voters.required.max(self.w.min(owners));
            if !voters.is_quorum(places) || places.len() < required {
                return Err(RequestError::OwnersDown { required, up: places.len(), owners });
            }
        }
        Ok(())
    }
}

/// A refusal that names the bucket as its user knows it.
fn with_name(mut refusal: RequestError, known: &str) -> RequestError {
    if let RequestError::BadPartitionKey { name } | RequestError::NotAnItem { name, .. } = &mut refusal {
        known.clone_into(name);
    }
    refusal
}

fn malformed(cause: String) -> RequestError {
    RequestError::Malformed { kind: LoadWrite::KIND.0, cause }
}

struct Builder<'a> {
    load: &'a Load,
    bucket: &'a Bucket,
    rules: Option<&'a Arc<dyn PortRules>>,
}

impl Builder<'_> {
    fn record(&self, mut item: LoadItem, number: u64) -> Result<Bytes, RequestError> {
        self.check(&item)?;
        let mut origin = self.load.origin;
        if item.is_continued {
            // A dot covers the lower ones of its origin. This origin has one record, so its closing can discard no other.
            origin = Origin::new(origin.nonce().wrapping_add(number), origin.tag());
        }
        let first = Dot { origin, counter: (number << VALUE_BITS) + 1 };
        let (rule, mut record) = (self.bucket.conflict, Record::new());
        if !item.is_continued {
            // The item replaces those with lower numbers.
            let mut earlier = History::new();
            earlier.cover(first.origin, first.counter - 1);
            record.cover(&earlier);
        }
        if rule == ConflictRule::Linearizable {
            record.write(self.register(&item.key, item.values.pop(), number, first)?, rule);
            return Ok(Record::with_vote(record.encode(), true));
        }
        let began = WallTime(self.load.began_ms.saturating_sub(STAMP_AGE_MS));
        let stamp = Stamp(Stamp::next(began, Stamp::ZERO).0 + number);
        if item.values.is_empty() && rule == ConflictRule::Lww {
            record.write(Version { stamp, ..version(first, Value::Tombstone, 0) }, rule);
        }
        for (counter, value) in (first.counter..).zip(item.values) {
            let version = self.version(value, Dot { counter, ..first }, stamp)?;
            record.write(version, rule);
        }
        Ok(record.encode())
    }

    /// An import has the limits of a client's write. A restore has none of these: the policy may have changed since the
    /// write, and merges exceed the number of siblings.
    fn check(&self, item: &LoadItem) -> Result<(), RequestError> {
        let (bucket, count) = (self.bucket, item.values.len());
        let has_one_value = bucket.conflict != ConflictRule::Siblings || bucket.value_type == ValueType::Counter;
        if has_one_value && (count > 1 || item.is_continued) {
            return Err(malformed(format!(
                "it has {count} siblings, and this bucket keeps one value: merge them first"
            )));
        }
        let is_restore = self.load.restored.is_some();
        let count_max = if is_restore { (1 << VALUE_BITS) - 1 } else { bucket.siblings_limit() as usize };
        if count > count_max || item.is_continued && !is_restore {
            return Err(malformed(format!("it has {count} values, and the bucket's limit is {count_max}")));
        }
        for LoadValue { value, attributes, .. } in item.values.iter().filter(|_| !is_restore) {
            check_value(value, bucket)?;
            let len = attributes.as_deref().map_or(0, Attributes::len);
            if len > ATTRIBUTES_LEN_MAX {
                return Err(RequestError::AttributesTooLarge { len: len as u64, limit: ATTRIBUTES_LEN_MAX as u64 });
            }
        }
        Ok(())
    }

    /// Zero for never.
    fn expires_ms(&self, value: &LoadValue) -> u64 {
        let by_ttl = || Expiry::or_ttl(None, self.bucket.ttl_ms).time_from(WallTime(self.load.began_ms)).unwrap_or(0);
        value.expires_ms.unwrap_or_else(by_ttl)
    }

    fn register(&self, key: &[u8], value: Option<LoadValue>, number: u64, dot: Dot) -> Result<Version, RequestError> {
        let ballot = Ballot(Ballot::start_of(Round::at(WallTime(self.load.round_ms))).0 + number + 1);
        let Some(value) = value else {
            return Ok(Register::restored(None, 0).into_version(ballot, dot));
        };
        let mut expires_ms = Some(self.expires_ms(&value)).filter(|at| *at > 0);
        if self.bucket.table.is_some() {
            let refused = |cause| RequestError::NotAnItem { name: String::new(), cause };
            let rules = self.rules.ok_or_else(|| refused("the node's program lacks the rules of tables".to_owned()))?;
            // The items of a restore were checked when they were written.
            if self.load.restored.is_none() {
                rules.check_value(self.bucket, key, &value.value).map_err(refused)?;
            }
            expires_ms = rules.expiry(self.bucket, &value.value, WallTime(self.load.began_ms));
        }
        let sibling = Sibling { value: value.value, attributes: value.attributes, expires_ms };
        Ok(Register::restored(Some(sibling), ballot.0).into_version(ballot, dot))
    }

    fn version(&self, value: LoadValue, dot: Dot, stamp: Stamp) -> Result<Version, RequestError> {
        let expires_ms = self.expires_ms(&value);
        let LoadValue { value: bytes, attributes, .. } = value;
        Ok(match self.bucket.value_type {
            ValueType::Bytes => {
                let stamp = if self.bucket.conflict == ConflictRule::Lww { stamp } else { Stamp::ZERO };
                Version { stamp, ..version(dot, Value::Live { bytes, attributes }, expires_ms) }
            }
            ValueType::Set => version(dot, Value::Live { bytes, attributes: None }, expires_ms),
            ValueType::Counter => version(dot, counter::loaded(total(&bytes)?, dot), expires_ms),
            ValueType::Map => {
                let field = attributes.as_deref().and_then(FieldType::of);
                let field = field.filter(|(_, name)| (1..=FIELD_NAME_LEN_MAX).contains(&name.len()));
                let (field_type, name) = field.ok_or_else(|| wrong_type(self.bucket, "put"))?;
                let prefix = map::stored_prefix(field_type, name, stamp);
                let content_type = attributes.map(|attributes| attributes.content_type).unwrap_or_default();
                let attributes = (!content_type.is_empty()).then(|| Attributes { content_type, metadata: Vec::new() });
                let value = match field_type {
                    FieldType::Value => Value::Live { bytes, attributes: attributes.map(Box::new) },
                    FieldType::Counter => counter::loaded(total(&bytes)?, dot),
                };
                version(dot, value, expires_ms).with_contents(|contents| [&prefix, &contents[..]].concat().into())
            }
        })
    }
}

fn total(text: &[u8]) -> Result<i128, RequestError> {
    let total = str::from_utf8(text).ok().and_then(|text| text.trim().parse().ok());
    total.ok_or_else(|| malformed("a counter has one value: a decimal number".to_owned()))
}

fn version(dot: Dot, value: Value, expires_ms: u64) -> Version {
    // Two versions with one id would be merged as attempts of one write.
    let request = RequestId::new(u128::from(dot.origin.0) << 64 | u128::from(dot.counter));
    let extras = Extras { expires_ms, ..Extras::default() };
    Version { dot, aliases: Vec::new(), repeated: false, request, stamp: Stamp::ZERO, value, extras }
}
