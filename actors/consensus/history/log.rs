//! The gets and writes of the registers of one history.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::{CLOCK_STEPS_KEY, CONTROL_KEY, ClockSteps, Control, Search, Segment, segment_key};
use cartwheel::coordination::KeyRequest;
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    ClientReply, Condition, Delete, Expiry, Get, Got, Operation, Part, Put, QuorumOptions, RequestError, Store,
};
use cartwheel::ring::Ring;
use cartwheel::version::RequestId;
use futures::future::try_join_all;

use crate::background::NodeContext;

/// The most requests of one history in flight.
const REQUESTS_AT_ONCE: usize = 256;

/// The numbers after a missing segment that are probed, to tell a lost segment from the end of the log.
const LOOKAHEAD: u64 = 4;

pub(super) struct Log<'a> {
    pub(super) node: &'a NodeContext,
    /// The bucket of the segments.
    pub(super) bucket: Arc<Bucket>,
}

impl Log<'_> {
    /// Sends first attempts. A caller that fails begins again by reading.
    pub(super) async fn send_all(&self, requests: Vec<KeyRequest>) -> Vec<Result<ClientReply, RequestError>> {
        let (shards, mut replies) = (&self.node.shards, Vec::with_capacity(requests.len()));
        for some in requests.chunks(REQUESTS_AT_ONCE) {
            replies.extend(shards.ask_all(some.to_vec(), shards.deadline(0), None).await);
        }
        replies
    }

    async fn send(&self, request: KeyRequest) -> Result<ClientReply, RequestError> {
        self.send_all(vec![request]).await.pop().unwrap_or_else(|| Err(RequestError::overloaded()))
    }

    async fn get(&self, key: Bytes, part: Option<Part>) -> Result<Got, RequestError> {
        let (bucket, options) = (self.bucket.name.clone(), QuorumOptions::default());
        let reply = self.send(KeyRequest::Get(Get { bucket, key, context: Bytes::new(), options, part })).await?;
        reply.into_got().map_err(RequestError::bad_reply)
    }

    /// The control register and its version, which is 0 before its first write.
    pub(super) async fn control(&self) -> Result<(Control, u64), RequestError> {
        let got = self.get(CONTROL_KEY, None).await?;
        Ok((Control::of(&got)?, got.version.unwrap_or(0)))
    }

    /// The register of the clock steps, and its version.
    pub(super) async fn clock_steps(&self) -> Result<(ClockSteps, u64), RequestError> {
        let got = self.get(CLOCK_STEPS_KEY, None).await?;
        Ok((ClockSteps::of(&got)?, got.version.unwrap_or(0)))
    }

    /// Stores the ranges in which the cluster time has fallen, and returns all stored ranges.
    pub(super) async fn add_clock_falls(&self, falls: &[(u64, u64)]) -> Result<ClockSteps, RequestError> {
        let (stored, version) = self.clock_steps().await?;
        let mut steps = stored.clone();
        for &(from_ms, until_ms) in falls {
            if !steps.covers((from_ms, until_ms)) {
                tracing::warn!(history = self.bucket.name, from_ms, until_ms, "the cluster time has fallen");
                steps.add((from_ms, until_ms));
            }
        }
        if steps != stored {
            self.put(CLOCK_STEPS_KEY, steps.encode(), Some(version)).await?;
        }
        Ok(steps)
    }

    /// A segment and its version.
    pub(super) async fn segment(&self, number: u64) -> Result<Option<(Segment, u64)>, RequestError> {
        let got = self.get(segment_key(number), None).await?;
        let Some(found) = got.values.first() else {
            return Ok(None);
        };
        Ok(Some((Segment::decode(&found.value)?, got.version.unwrap_or(0))))
    }

    /// The version of a segment; 0 if it does not exist.
    pub(super) async fn version(&self, number: u64) -> Result<u64, RequestError> {
        Ok(self.get(segment_key(number), Some(Part::Head)).await?.version.unwrap_or(0))
    }

    /// The number after the last segment. The result counts only if the retention has not passed `first` meanwhile.
    /// `found` gets the number of each segment that the search finds.
    pub(super) async fn end(&self, first: u64, found: impl Fn(u64)) -> Result<u64, RequestError> {
        let mut search = Search::new(first, None);
        loop {
            while let Some(number) = search.probe() {
                let exists = self.version(number).await? > 0;
                search.note(number, exists);
                if exists {
                    found(number);
                }
            }
            // A drainer must not put newer changes in the place of a lost segment.
            match self.segment_after(search.result()).await? {
                Some(later) => search = Search::new(later + 1, None),
                None => return Ok(search.result()),
            }
        }
    }

    /// The number of a segment shortly after this number, if there is one. If the segment with this number is missing
    /// afterwards, all its owners have lost it.
    pub(super) async fn segment_after(&self, number: u64) -> Result<Option<u64>, RequestError> {
        let later = number.saturating_add(1)..number.saturating_add(1 + LOOKAHEAD);
        let versions = try_join_all(later.clone().map(|number| self.version(number))).await?;
        Ok(later.zip(versions).find(|(_, version)| *version > 0).map(|(number, _)| number))
    }

    /// The first number whose segment is missing or fails the test, and the segment before it, without its outboxes.
    pub(super) async fn search(
        &self,
        mut search: Search,
        test: impl Fn(&Segment) -> bool,
    ) -> Result<(u64, Segment), RequestError> {
        let mut last = Segment::default();
        while let Some(number) = search.probe() {
            let passed = self.segment(number).await?.filter(|(segment, _)| test(segment));
            search.note(number, passed.is_some());
            if let Some((segment, _)) = passed {
                last = Segment { outboxes: Vec::new(), ..segment };
            }
        }
        Ok((search.result(), last))
    }

    pub(super) async fn put(&self, key: Bytes, value: Bytes, version: Option<u64>) -> Result<(), RequestError> {
        let condition = version.map(Condition::Version);
        let put = Put {
            bucket: self.bucket.name.clone(),
            key,
            operation: Operation::Store(Store { value, condition, ..Store::default() }),
            request: self.request_id(),
            options: QuorumOptions::default(),
            issued: None,
            expiry: Some(Expiry::Never),
        };
        self.send(KeyRequest::Put(put)).await.map(drop)
    }

    pub(super) async fn delete(&self, numbers: std::ops::Range<u64>) -> Result<(), RequestError> {
        let mut deletes = Vec::new();
        for number in numbers {
            deletes.push(KeyRequest::Delete(Delete {
                bucket: self.bucket.name.clone(),
                key: segment_key(number),
                context: Bytes::new(),
                request: self.request_id(),
                options: QuorumOptions::default(),
                issued: None,
                condition: None,
            }));
        }
        self.send_all(deletes).await.into_iter().try_for_each(|reply| reply.map(drop))
    }

    fn request_id(&self) -> RequestId {
        RequestId::new(self.node.entropy.fork().next_u128())
    }
}

/// Each bucket with a history and its bucket of segments, by the id of the latter.
pub(super) fn histories(ring: &Ring) -> BTreeMap<BucketId, (Arc<Bucket>, Arc<Bucket>)> {
    let mut histories = BTreeMap::new();
    for source in ring.buckets().filter(|bucket| bucket.logs_changes()) {
        if let Ok(bucket) = ring.bucket(&source.history_name()) {
            histories.insert(bucket.id, (Arc::clone(source), Arc::clone(bucket)));
        }
    }
    histories
}
