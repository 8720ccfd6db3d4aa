//! The walk of a listing over the partitions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::cursor::Cursor;
use super::merge::{Finding, Merge};
use super::page::ListedPage;
use super::quorum::ListingQuorum;
use super::range_quorum::RangeQuorum;
use crate::bucket::Bucket;
use crate::consensus::register::{Stage, Voters};
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::Ranking;
use crate::key::{KeyHash, PartitionId};
use crate::limits::{LIST_HEDGE, LIST_LIMIT_MAX, LIST_PAGE_TIME, LIST_PARTITIONS_MAX, RETRY_AFTER_MS};
use crate::message::client::{List, RequestError};
use crate::message::hello::VERSION_OF_2_0;
use crate::node::NodeId;
use crate::replica::list_messages::{ListContent, ListRole, ListTerms, ReplicaList, ReplicaListed};
use crate::ring::Ring;
use crate::store::{SliceId, StoredKey};
use crate::time::Moment;

/// One page of a listing.
#[derive(Clone, Debug)]
pub struct Listing {
    ring: Arc<Ring>,
    bucket: Arc<Bucket>,
    /// The node that assembles the page.
    node: NodeId,
    limit: usize,
    content: ListContent,
    cursor: Cursor,
    /// The greatest hash of a listed key.
    last_hash: KeyHash,
    /// The reads of the range at the cursor, and of the next partitions.
    reads: VecDeque<RangeQuorum>,
    /// The requests that [`Self::step`] has yet to return.
    asks: VecDeque<(NodeId, ReplicaList)>,
    /// The round-trip time to each peer, which is added to the hedge delay.
    round_trips_ms: BTreeMap<NodeId, u32>,
    /// Slow owners. The listing asks a slow owner last, and does not rely on the owner until it replies.
    slow: BTreeSet<NodeId>,
    /// The number of partitions that this page has read whole with one request, and the number of their keys.
    sample: (usize, usize),
    /// The ranges that have left the page short although their partition goes on, as tombstones do.
    short_ranges: u32,
    began: Moment,
    /// The time after which this page starts to read no further key range.
    page_end: Moment,
    /// The time after which the client no longer waits.
    deadline: Moment,
    /// Whether this page has read at least one key range.
    has_progress: bool,
    page: ListedPage,
    done: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListingStep {
    /// Ask this owner; the reply or failure goes to [`Listing::answered`].
    Ask(NodeId, ReplicaList),
    /// Wait for a reply, until this time.
    Wait(Moment),
    Done(ListedPage),
    Failed(RequestError),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotListed {
    /// The owner is overloaded.
    Busy,
    /// The owner is down, or has failed.
    Failed,
    /// The owner had read enough for one page before it got to this partition.
    Deferred,
}

impl Listing {
    /// Starts a page at the position where the previous page ended. `wait` is the client's timeout.
    pub fn begin(
        ring: Arc<Ring>,
        node: NodeId,
        list: &List,
        now: Moment,
        wait: Duration,
    ) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&list.bucket)?);
        let partitions = 1_u32 << ring.layout().partition_bits();
        let cursor = Cursor::parse(&list.cursor, bucket.id, bucket.keyspace(), partitions)?;
        Ok(Self {
            ring,
            bucket,
            node,
            limit: list.limit.clamp(1, LIST_LIMIT_MAX) as usize
                + usize::from(failpoints::is_planted(PlantedBug::OverfillAPage)),
            reads: VecDeque::new(),
            asks: VecDeque::new(),
            round_trips_ms: BTreeMap::new(),
            content: ListContent::Keys,
            cursor,
            last_hash: KeyHash(u64::MAX),
            slow: BTreeSet::new(),
            sample: (0, 0),
            short_ranges: 0,
            began: now,
            page_end: now.after(LIST_PAGE_TIME.min(wait / 2)),
            // Time out before the client does, so that the error can say how many owners replied.
            deadline: now.after(wait - wait / 10),
            has_progress: false,
            page: ListedPage::default(),
            done: false,
        })
    }

    /// Makes this a page with values, of a listing that ends with the keys of `last_hash`. Needs cluster version 4.
    #[must_use]
    pub fn of_values(self, last_hash: KeyHash) -> Self {
        Self { content: ListContent::Values, last_hash, ..self }
    }

    pub fn bucket(&self) -> &Arc<Bucket> {
        &self.bucket
    }

    /// Counts the nodes that are not healthy as slow, without waiting for a hedge. Call this after each wait.
    pub fn avoid_unhealthy(&mut self, ranking: &Ranking) {
        self.slow.extend(ranking.ranks.keys());
        self.round_trips_ms.clone_from(&ranking.round_trips_ms);
    }

    /// The owners on whose replies the current range relies.
    pub fn awaited(&self) -> Vec<NodeId> {
        let Some(read) = self.reads.front() else {
            return Vec::new();
        };
        read.in_flight.iter().copied().filter(|owner| !self.slow.contains(owner)).collect()
    }

    /// Merges the ranges that have their replies, and returns what the caller must do next.
    pub fn step(&mut self, now: Moment) -> ListingStep {
        while !self.done {
            if let Some((owner, list)) = self.asks.pop_front() {
                return ListingStep::Ask(owner, list);
            }
            self.read_ahead();
            // A page that has already read a range ends at the page's time limit. The next page reads the current range
            // again, with a full timeout.
            let deadline = if self.has_progress { self.page_end } else { self.deadline };
            let read = &self.reads[0];
            let (is_complete, busy) = (read.is_complete(), read.busy);
            if !is_complete && now < deadline {
                self.ask(now);
                if !self.asks.is_empty() {
                    continue;
                }
                if let Some(until) = self.reads[0].wait_until(deadline) {
                    return ListingStep::Wait(until);
                }
            }
            // An incomplete range is merged too if no owner is left to ask, unless an owner was overloaded.
            if is_complete || !busy && now < deadline {
                self.join(now);
            } else if self.has_progress {
                self.end_here();
            } else {
                return ListingStep::Failed(self.failure(now));
            }
        }
        ListingStep::Done(std::mem::take(&mut self.page))
    }

    /// Records the outcome of a request to an owner. The outcome may be late, and belong to an earlier range.
    pub fn answered(&mut self, owner: NodeId, request: &ReplicaList, answer: Result<ReplicaListed, NotListed>) {
        if answer.is_ok() {
            self.slow.remove(&owner);
        }
        // The reads are those of consecutive partitions.
        let Some(index) = self.reads.front().and_then(|first| request.partition.checked_sub(first.partition)) else {
            return;
        };
        let Some(read) = self.reads.get_mut(index.into()).filter(|read| read.after == request.after) else {
            return;
        };
        read.in_flight.retain(|other| *other != owner);
        if answer == Err(NotListed::Deferred) {
            read.deferred.push(owner);
        }
        read.busy |= answer == Err(NotListed::Busy);
        // A former owner may lack keys that were written after the layout change.
        let answer = answer.ok().filter(|answer| self.ring.layout().view().counts_for_reads(answer.view));
        // A reply that does not advance the cursor would cause the same request to repeat forever.
        if let Some(answer) = answer
            && (answer.through.is_empty() || answer.through > request.after)
        {
            read.add_reply(owner, request, answer);
        }
    }

    /// Begins to read as many partitions as the page is likely to need. Keys are placed by hash, so all partitions have
    /// about as many.
    fn read_ahead(&mut self) {
        let (sampled, keys) = self.sample;
        let needed = if sampled == 0 {
            1
        } else {
            // The sample may be two standard deviations too high, and a further round trip costs more than a few keys.
            match keys.saturating_sub(2 * keys.isqrt()) {
                0 => LIST_PARTITIONS_MAX,
                fewest => (self.wanted() * sampled).div_ceil(fewest).clamp(1, LIST_PARTITIONS_MAX),
            }
        };
        if self.reads.front().is_none_or(|read| read.partition != self.cursor.partition) {
            self.reads.push_front(self.read_of(self.cursor.partition, self.cursor.after.clone()));
        }
        for partition in (self.cursor.partition..=self.last_partition()).take(needed).skip(self.reads.len()) {
            self.reads.push_back(self.read_of(partition, Bytes::new()));
        }
    }

    fn last_partition(&self) -> u16 {
        self.last_hash.partition(self.ring.layout().partition_bits()).0
    }

    fn read_of(&self, partition: u16, after: Bytes) -> RangeQuorum {
        let layout = self.ring.layout();
        let quorum = ListingQuorum::new(layout, &self.bucket, PartitionId(partition), self.node);
        let mut until = Bytes::new();
        if let Some(next) = self.last_hash.0.checked_add(1).map(KeyHash)
            && next.partition(layout.partition_bits()).0 == partition
        {
            until = StoredKey::first_of(
                SliceId { partition: PartitionId(partition), keyspace: self.bucket.keyspace() },
                next,
            );
        }
        let terms = (self.ring.active_version() >= VERSION_OF_2_0).then(|| ListTerms {
            stage: Stage::of(layout.view()),
            until,
            content: self.content,
            role: ListRole::First,
        });
        RangeQuorum::new(self.node, quorum, (partition, after), terms)
    }

    /// Queues the requests that the ranges need.
    fn ask(&mut self, now: Moment) {
        // Only the first range hedges: the others wait behind it on the same owners.
        if now >= self.reads[0].hedge_at {
            self.slow.extend(&self.reads[0].in_flight);
        }
        // The page may be full before it gets to a deferred range.
        let resumes = !self.reads[0].deferred.is_empty();
        let limit = self.wanted() << (2 * self.short_ranges).min(10);
        let (bucket, limit) = (self.bucket.id, limit.min(LIST_LIMIT_MAX as usize) as u32);
        for read in &mut self.reads {
            if resumes {
                read.unasked.splice(0..0, read.deferred.drain(..));
            }
            while let Some(owner) = read.next_owner(&self.slow) {
                read.hedge_at = hedge_time(&read.in_flight, &self.round_trips_ms, now);
                let (partition, after, terms) = (read.partition, read.after.clone(), read.next_terms());
                self.asks.push_back((owner, ReplicaList { bucket, partition, after, limit, terms }));
            }
        }
    }

    fn wanted(&self) -> usize {
        self.page.room(&self.bucket, self.limit)
    }

    /// The error for a page that could not read a single range.
    fn failure(&self, now: Moment) -> RequestError {
        if self.reads[0].busy {
            let retry_after_ms = RETRY_AFTER_MS;
            return RequestError::Overloaded { retry_after_ms };
        }
        let waited = now.since(self.began).as_millis();
        RequestError::TimedOut {
            required: self.bucket.r.without_zones(self.bucket.n),
            acknowledged: u8::try_from(self.reads[0].answers.len()).unwrap_or(u8::MAX),
            waited_ms: u32::try_from(waited).unwrap_or(u32::MAX),
        }
    }

    /// Ends the page, so that the next page reads the current range.
    fn end_here(&mut self) {
        self.page.next = self.cursor.encode();
        self.done = true;
    }

    /// Adds the keys of the first range to the page, advances the cursor, and ends the page if it is full or out of
    /// time. A partition without a quorum of replies is reported as incomplete.
    fn join(&mut self, now: Moment) {
        let read = self.reads.pop_front().unwrap_or_default();
        let few = !read.is_complete();
        let (partition, incomplete) = (self.cursor.partition, &mut self.page.incomplete);
        if few && incomplete.last() != Some(&partition) {
            let behind = u16::from(failpoints::is_planted(PlantedBug::MisreportIncomplete));
            incomplete.push(partition.saturating_add(behind));
        }
        let (keys, through) = self.add_keys(&read);
        self.short_ranges += u32::from(!through.is_empty());
        if !few && read.after.is_empty() && through.is_empty() {
            self.sample = (self.sample.0 + 1, self.sample.1 + keys);
        }
        if let Some(next) = self.reads.front_mut() {
            next.hedge_at = hedge_time(&next.in_flight, &self.round_trips_ms, now);
        }
        self.has_progress = true;
        let more = self.cursor.advance(through) && self.cursor.partition <= self.last_partition();
        // Stop at the time limit even if few keys were found, as when a far larger bucket shares the slice: a page that
        // timed out would start over. Each page reads at least one range, so that the listing makes progress.
        let enough = self.wanted() == 0 || now >= self.page_end;
        if more && enough {
            self.page.next = self.cursor.encode();
        }
        self.done = !more || enough;
    }

    /// Adds the keys of a range until the page is full. Returns their number, and the position that the page has reached,
    /// which is empty at the end of the range.
    fn add_keys(&mut self, read: &RangeQuorum) -> (usize, Bytes) {
        let mut is_read_quorum = read.is_complete();
        if self.content == ListContent::Values && self.bucket.is_linearizable() {
            let slice = SliceId { partition: PartitionId(read.partition), keyspace: self.bucket.keyspace() };
            let voters = Voters::of(self.ring.layout(), slice);
            is_read_quorum = voters.is_quorum(voters.places(|owner| read.answers.contains_key(&owner)));
        }
        let (mut merge, mut count) = (Merge::of(&read.answers, self.ring.layout().partition_bits()), 0);
        for (key, mut finding) in &mut merge {
            if !is_read_quorum && matches!(finding, Finding::Agreed(_)) {
                finding = Finding::Live;
            }
            self.page.add(&key, finding);
            count += 1;
            if self.wanted() == 0 {
                return (count, key.as_bytes().clone());
            }
        }
        (count, merge.through)
    }
}

/// The time after which these owners count as slow, if the wait for them begins `now`.
fn hedge_time(owners: &[NodeId], round_trips_ms: &BTreeMap<NodeId, u32>, now: Moment) -> Moment {
    let longest_ms = owners.iter().filter_map(|owner| round_trips_ms.get(owner)).max().copied().unwrap_or(0);
    now.after(LIST_HEDGE + Duration::from_millis(longest_ms.into()))
}

#[cfg(test)]
mod tests;
