//! One page of a query, which takes as many rounds as it needs to be full.

use std::sync::Arc;

use bytes::Bytes;

use super::round::QueryRound;
use crate::bucket::Bucket;
use crate::failpoints::{self, PlantedBug};
use crate::key::SORT_KEY_SEPARATOR;
use crate::limits::{KEY_LEN_CEILING, LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use crate::listing::{CursorError, after_prefix};
use crate::message::client::{Got, Queried, QueriedItem, Query, RequestError};
use crate::message::query::ReplicaQuery;
use crate::node::NodeId;
use crate::register::Stage;
use crate::ring::Ring;
use crate::store::successor;
use crate::version::Attributes;

#[derive(Debug)]
pub struct QueryPage {
    bucket: Arc<Bucket>,
    /// The remaining key range: inclusive start, exclusive end.
    range: (Bytes, Bytes),
    reverse: bool,
    limit: usize,
    items: Vec<QueriedItem>,
    bytes: usize,
    rounds: u32,
}

impl QueryPage {
    pub fn begin(ring: &Ring, query: Query) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&query.bucket)?);
        if !bucket.partitioned {
            return Err(RequestError::NotPartitioned { name: query.bucket });
        }
        if query.partition_key.contains(&SORT_KEY_SEPARATOR) {
            return Err(RequestError::BadPartitionKey { name: query.bucket });
        }
        for bound in [&query.partition_key, &query.prefix, &query.start, &query.end, &query.cursor] {
            if bound.len() > KEY_LEN_CEILING as usize {
                return Err(RequestError::KeyLength { len: bound.len() as u64, limit: KEY_LEN_CEILING.into() });
            }
        }
        let key = |sort_key: &[u8]| Bytes::from([&query.partition_key[..], &[SORT_KEY_SEPARATOR], sort_key].concat());
        // The separator is not the greatest byte, so some key follows the prefix.
        let mut until = after_prefix(&key(&query.prefix)).unwrap_or_default();
        if !query.end.is_empty() {
            until = until.min(key(&query.end));
        }
        let mut page = Self {
            bucket,
            range: (key(&query.prefix).max(key(&query.start)), until),
            reverse: query.reverse,
            limit: query.limit.clamp(1, LIST_LIMIT_MAX) as usize,
            items: Vec::new(),
            bytes: 0,
            rounds: 0,
        };
        if !query.cursor.is_empty() {
            if !(page.range.0 <= query.cursor && query.cursor < page.range.1) {
                return Err(CursorError::Damaged.into());
            }
            page.pass(&query.cursor);
        }
        Ok(page)
    }

    pub fn bucket(&self) -> &Arc<Bucket> {
        &self.bucket
    }

    /// The next round at `node`; `None` once the page is full or the last. Fails if the bucket was truncated or deleted.
    pub fn next_round(&mut self, ring: &Ring, node: NodeId) -> Result<Option<QueryRound>, RequestError> {
        let ends_early = self.rounds > 0 && failpoints::is_planted(PlantedBug::EndAQueryPageEarly);
        if self.is_full() || self.is_last() || ends_early {
            return Ok(None);
        }
        ring.check_not_deleted(&self.bucket)?;
        let Some(bucket) = ring.bucket_of(self.bucket.id) else {
            return Err(RequestError::UnknownBucket { name: self.bucket.name.clone() });
        };
        // Tombstones leave a round short, and there may be many: quadruple the limit with each round, up to 1024 times.
        let limit = (self.limit - self.items.len()).saturating_mul(1 << (2 * self.rounds).min(10));
        self.rounds += 1;
        let request = ReplicaQuery {
            bucket: bucket.id,
            stage: Stage::of(ring.layout().view()),
            from: self.range.0.clone(),
            until: self.range.1.clone(),
            reverse: self.reverse,
            limit: limit.min(LIST_LIMIT_MAX as usize) as u32,
            wants_values: false,
        };
        Ok(Some(QueryRound::new(ring, bucket, node, request)))
    }

    pub fn room(&self) -> usize {
        if self.is_full() { 0 } else { self.limit - self.items.len() }
    }

    /// Adds the next key of the range. The page must have room.
    pub fn add(&mut self, key: Bytes, got: Got) {
        if got.values.is_empty() {
            return self.pass(&key);
        }
        self.bytes += key.len();
        for sibling in &got.values {
            self.bytes += sibling.value.len() + sibling.attributes.as_deref().map_or(0, Attributes::len);
        }
        self.items.push(QueriedItem { key, got });
    }

    /// Ends a round whose keys were all added. `reached` is the last key that it has covered; `None` for the whole range.
    pub fn end_round(&mut self, reached: Option<&Bytes>) {
        match reached {
            Some(key) => self.pass(key),
            None => self.range.0 = self.range.1.clone(),
        }
    }

    /// Shrinks the remaining range to the keys beyond `key`, in the direction of the query.
    fn pass(&mut self, key: &Bytes) {
        if self.reverse {
            self.range.1 = key.clone();
        } else {
            self.range.0 = successor(key);
        }
    }

    fn is_full(&self) -> bool {
        self.items.len() >= self.limit || self.bytes >= QUERY_PAGE_BYTES
    }

    fn is_last(&self) -> bool {
        self.range.0 >= self.range.1
    }

    pub fn finish(self) -> Queried {
        let next = match self.items.last() {
            Some(last) if !self.is_last() => last.key.clone(),
            _ => Bytes::new(),
        };
        Queried { items: self.items, next }
    }
}
