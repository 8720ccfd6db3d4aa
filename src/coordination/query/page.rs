//! One page of a query, which takes as many rounds as it needs to be full.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::round::{Found, QueryRound, Reading, RoundEnd};
use super::tombstone_runs::TombstoneRuns;
use crate::bucket::Bucket;
use crate::consensus::register::Stage;
use crate::coordination::listing::{CursorError, after_prefix};
use crate::failpoints::{self, PlantedBug};
use crate::key::SORT_KEY_SEPARATOR;
use crate::limits::{KEY_LEN_CEILING, LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use crate::message::client::{ErrorKind, Got, Queried, QueriedItem, Query, RequestError};
use crate::node::NodeId;
use crate::replica::query_messages::{QueryMode, ReplicaQuery, TombstonesConfirm};
use crate::ring::Ring;
use crate::store::{LocalEntry, successor};
use crate::version::Attributes;

/// The most gets at a time for keys that may have expired, beyond those that the page has room for.
const SPARE_GETS_MAX: usize = 256;

/// The most gets at a time for the items of a local index, each of up to 400 KiB.
const LOCAL_GETS_MAX: usize = 32;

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
    accepts_progress: bool,
    /// The keys of the last round that the page has not taken yet, and the end of that round.
    pending: VecDeque<(Bytes, Reading)>,
    round_end: Option<RoundEnd>,
    /// The last key that the page has taken, and the number of such keys without a value.
    last_key: Bytes,
    absent: usize,
    /// The gets that have found no value.
    empty_gets: usize,
    /// For the next round.
    mode: QueryMode,
    dead_run_min: usize,
    runs: TombstoneRuns,
}

impl QueryPage {
    /// The owners are told of each run of `dead_run_min` or more tombstones.
    pub fn begin(ring: &Ring, query: Query, dead_run_min: usize) -> Result<Self, RequestError> {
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
        let mut from = key(&query.prefix).max(key(&query.start));
        if !query.cursor.is_empty() {
            if !(from <= query.cursor && query.cursor < until) {
                return Err(CursorError::Damaged.into());
            }
            if query.reverse {
                until = query.cursor;
            } else {
                from = successor(&query.cursor);
            }
        }
        let edge = if query.reverse { until.clone() } else { from.clone() };
        Ok(Self {
            bucket,
            range: (from, until),
            reverse: query.reverse,
            limit: query.limit.clamp(1, LIST_LIMIT_MAX) as usize,
            items: Vec::new(),
            bytes: 0,
            rounds: 0,
            accepts_progress: query.accepts_progress == Some(true),
            pending: VecDeque::new(),
            round_end: None,
            last_key: Bytes::new(),
            absent: 0,
            empty_gets: 0,
            mode: QueryMode::SkipDead,
            dead_run_min,
            runs: TombstoneRuns::new(edge, query.reverse, dead_run_min),
        })
    }

    /// Makes this a page of the [entries](LocalEntry) of a table's local indexes. Each key of the page is an entry, and
    /// comes with the value of its item, which may have another entry by now.
    #[must_use]
    pub fn of_local_index(self) -> Self {
        Self { mode: QueryMode::LocalIndex, ..self }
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
        // Even one tombstone that only some owners skip would cost each query a second round.
        self.runs.set_run_min(if self.mode == QueryMode::ReportDead { 1 } else { self.dead_run_min });
        let request = ReplicaQuery {
            bucket: bucket.id,
            stage: Stage::of(ring.layout().view()),
            from: self.range.0.clone(),
            until: self.range.1.clone(),
            reverse: self.reverse,
            limit: limit.min(LIST_LIMIT_MAX as usize) as u32,
            wants_values: false,
            mode: Some(self.mode),
        };
        Ok(Some(QueryRound::new(ring, bucket, node, request)))
    }

    /// Takes the keys of a round, as far as they need no get.
    pub fn add_round(&mut self, Found { keys, end }: Found) {
        (self.pending, self.round_end) = (keys.into(), Some(end));
        self.take_pending();
    }

    /// The keys to get next; none once the round has ended, or the page is full.
    pub fn gets(&self) -> Vec<Bytes> {
        if self.is_full() {
            return Vec::new();
        }
        // Many keys may have expired, so each get that has found no value allows three more.
        let wanted = self.limit - self.items.len() + SPARE_GETS_MAX.min(3 * self.empty_gets);
        let candidates = self.pending.iter().filter(|(_, reading)| !matches!(reading, Reading::Tombstone(_)));
        let unknown = candidates.take(wanted).filter(|(_, reading)| matches!(reading, Reading::NeedsGet));
        if self.mode == QueryMode::LocalIndex {
            return unknown
                .take(LOCAL_GETS_MAX)
                .map(|(entry, _)| LocalEntry::item_of(entry).unwrap_or_default())
                .collect();
        }
        unknown.map(|(key, _)| key.clone()).collect()
    }

    /// Takes the replies to the last [`Self::gets`], in their order.
    pub fn add_gets(&mut self, replies: Vec<Got>) {
        let unknown = self.pending.iter_mut().filter(|(_, reading)| matches!(reading, Reading::NeedsGet));
        for ((_, reading), got) in unknown.zip(replies) {
            self.empty_gets += usize::from(got.values.is_empty());
            *reading = Reading::Known(got);
        }
        self.take_pending();
    }

    fn take_pending(&mut self) {
        while !self.is_full()
            && let Some((key, reading)) = self.pending.pop_front()
        {
            self.last_key = match reading {
                Reading::NeedsGet => return self.pending.push_front((key, reading)),
                Reading::Tombstone(state) => {
                    self.absent += 1;
                    self.runs.add(key.clone(), state);
                    key
                }
                Reading::Known(got) => {
                    self.runs.interrupt(&key);
                    self.add(key.clone(), got);
                    key
                }
            };
        }
        if self.pending.is_empty()
            && let Some(end) = self.round_end.take()
        {
            self.end_round(end);
        }
    }

    fn add(&mut self, key: Bytes, got: Got) {
        if got.values.is_empty() {
            self.absent += 1;
            return;
        }
        self.bytes += key.len();
        for sibling in &got.values {
            self.bytes += sibling.value.len() + sibling.attributes.as_deref().map_or(0, Attributes::len);
        }
        self.items.push(QueriedItem { key, got });
    }

    fn end_round(&mut self, end: RoundEnd) {
        if self.mode == QueryMode::ReportDead {
            self.mode = QueryMode::SkipDead;
        }
        match end {
            RoundEnd::Whole => self.range.0 = self.range.1.clone(),
            RoundEnd::After(key) => self.pass(&key),
            RoundEnd::BeforeUnconfirmed(key) => {
                self.mode = QueryMode::ReportDead;
                if self.reverse {
                    self.range.1 = successor(&key);
                } else {
                    self.range.0 = key;
                }
            }
        }
    }

    /// The request that tells the owners of the tombstones that were confirmed since the last call, if they are many.
    pub fn take_confirmed(&mut self) -> Option<TombstonesConfirm> {
        self.runs.take(self.bucket.id)
    }

    /// Whether to finish the page short, after `elapsed` of the time `wait` that the client waits. Fails once a page that
    /// must be full has no time left. A page that has met no key without a value always goes on.
    pub fn is_out_of_time(&self, elapsed: Duration, wait: Duration) -> Result<bool, RequestError> {
        if self.absent == 0 || self.is_full() || self.is_last() {
            return Ok(false);
        }
        if self.accepts_progress {
            return Ok(elapsed >= wait / 2);
        }
        if elapsed < wait - wait / 8 {
            return Ok(false);
        }
        let (absent, ms) = (self.absent, elapsed.as_millis());
        let message = format!(
            "the query has passed {absent} deleted or expired keys in {ms} ms, and its page is not full yet: \
             retry it, give it a longer timeout, or let it start at a later key"
        );
        Err(RequestError::Other { kind: ErrorKind::Retry, message })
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

    /// The number of keys so far with a value, and without one.
    pub fn keys_taken(&self) -> (usize, usize) {
        (self.items.len(), self.absent)
    }

    pub fn finish(self) -> Queried {
        let is_progress = self.accepts_progress && !self.is_full() && !self.is_last();
        let next = if self.is_last() { Bytes::new() } else { self.last_key };
        Queried { items: self.items, next, is_progress: is_progress.then_some(true) }
    }
}
