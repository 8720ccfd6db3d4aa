//! The walk of a listing over the partitions, and the merge of the owners' replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::cursor::Cursor;
use crate::bucket::Bucket;
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::layout::Placement;
use crate::limits::{LIST_HEDGE, LIST_LIMIT_MAX, LIST_PAGE_TIME, RETRY_AFTER_MS};
use crate::message::client::{List, Listed, RequestError};
use crate::message::replica::{ReplicaList, ReplicaListed};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::store::StoredKey;
use crate::time::Moment;

/// One page of a listing.
#[derive(Clone, Debug)]
pub struct Listing {
    ring: Arc<Ring>,
    bucket: Arc<Bucket>,
    limit: usize,
    cursor: Cursor,
    owners: Owners,
    answers: Vec<ReplicaListed>,
    /// Whether an owner of the current range refused a request as overloaded.
    busy: bool,
    began: Moment,
    /// The time after which this page starts to read no further key range.
    page_end: Moment,
    /// The time after which the client no longer waits.
    deadline: Moment,
    /// Whether this page has read at least one key range.
    has_progress: bool,
    listed: Listed,
    done: bool,
}

/// The next step of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListingStep {
    /// Ask this owner; the reply or failure goes to [`Listing::answered`].
    Ask(NodeId, ReplicaList),
    /// Wait for a reply, until this time.
    Wait(Moment),
    Done(Listed),
    Failed(RequestError),
}

/// The failure of an owner's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotListed {
    /// The owner is overloaded.
    Busy,
    /// The owner is down, or has failed.
    Failed,
}

impl Listing {
    /// Starts a page at the position where the previous page ended. `wait` is the client's timeout.
    pub fn begin(ring: Arc<Ring>, list: &List, now: Moment, wait: Duration) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&list.bucket)?);
        let partitions = 1_u32 << ring.layout().partition_bits();
        let cursor = Cursor::parse(&list.cursor, bucket.id, bucket.n, partitions)?;
        Ok(Self {
            ring,
            bucket,
            limit: list.limit.clamp(1, LIST_LIMIT_MAX) as usize
                + usize::from(failpoints::is_planted(PlantedBug::OverfillAPage)),
            cursor,
            owners: Owners::default(),
            answers: Vec::new(),
            busy: false,
            began: now,
            page_end: now.after(LIST_PAGE_TIME.min(wait / 2)),
            // Time out before the client does, so that the error can say how many owners replied.
            deadline: now.after(wait - wait / 10),
            has_progress: false,
            listed: Listed { keys: Vec::new(), next: Bytes::new(), incomplete: Vec::new() },
            done: false,
        })
    }

    pub fn step(&mut self, now: Moment) -> ListingStep {
        while !self.done {
            let missing = self.r().saturating_sub(self.answers.len());
            // A page that has already read a range ends at the page's time limit. The next page reads the current range
            // again, with a full timeout.
            let deadline = if self.has_progress { self.page_end } else { self.deadline };
            if missing > 0 && now < deadline {
                let placement = placement(&self.ring, &self.bucket, &self.cursor);
                let owners = placement.readers();
                if let Some(owner) = self.owners.next(owners, missing, now) {
                    return ListingStep::Ask(owner, self.request());
                }
                if let Some(until) = self.owners.wait_until(owners, deadline) {
                    return ListingStep::Wait(until);
                }
            }
            if missing == 0 || !self.busy && now < deadline {
                self.join(now);
            } else if self.has_progress {
                self.end_here();
            } else {
                return ListingStep::Failed(self.failure(now));
            }
        }
        ListingStep::Done(self.listed.clone())
    }

    /// Records the outcome of a request to an owner. The outcome may be late, and belong to an earlier range.
    pub fn answered(&mut self, owner: NodeId, request: &ReplicaList, answer: Result<ReplicaListed, NotListed>) {
        if answer.is_ok() {
            self.owners.answered(owner);
        }
        if (request.partition, &request.after) != (self.cursor.partition, &self.cursor.after) {
            return;
        }
        self.owners.ended(owner);
        self.busy |= answer == Err(NotListed::Busy);
        // A reply that does not advance the cursor would cause the same request to repeat forever.
        let view = self.ring.layout().view();
        let makes_progress = |answer: &ReplicaListed| answer.through.is_empty() || answer.through > self.cursor.after;
        // A former owner may lack keys that were written after the layout change.
        let answer = answer.ok().filter(|answer| view.counts_for_reads(answer.view));
        self.answers.extend(answer.filter(makes_progress));
    }

    fn r(&self) -> usize {
        if failpoints::is_planted(PlantedBug::ListOneOwner) {
            1
        } else {
            let placement = placement(&self.ring, &self.bucket, &self.cursor);
            let r = self.bucket.r.without_zones(placement.readers_and_lost());
            usize::from(r).min(placement.readers().len())
        }
    }

    fn request(&self) -> ReplicaList {
        ReplicaList {
            bucket: self.bucket.id,
            partition: self.cursor.partition,
            after: self.cursor.after.clone(),
            limit: u32::try_from(self.wanted()).unwrap_or(LIST_LIMIT_MAX),
        }
    }

    fn wanted(&self) -> usize {
        self.limit - self.listed.keys.len()
    }

    /// The error for a page that could not read a single range.
    fn failure(&self, now: Moment) -> RequestError {
        if self.busy {
            let retry_after_ms = RETRY_AFTER_MS;
            return RequestError::Overloaded { retry_after_ms };
        }
        let waited = now.since(self.began).as_millis();
        RequestError::TimedOut {
            required: self.bucket.r.without_zones(self.bucket.n),
            acknowledged: u8::try_from(self.answers.len()).unwrap_or(u8::MAX),
            waited_ms: u32::try_from(waited).unwrap_or(u32::MAX),
        }
    }

    /// Ends the page, so that the next page reads the current range.
    fn end_here(&mut self) {
        self.listed.next = self.cursor.encode();
        self.done = true;
    }

    /// Merges the replies of r owners, or of all owners that could reply.
    fn join(&mut self, now: Moment) {
        let few = self.answers.len() < self.r();
        let (partition, incomplete) = (self.cursor.partition, &mut self.listed.incomplete);
        if few && incomplete.last() != Some(&partition) {
            let behind = u16::from(failpoints::is_planted(PlantedBug::MisreportIncomplete));
            incomplete.push(partition.saturating_add(behind));
        }
        let answers = std::mem::take(&mut self.answers);
        let (keys, mut through) = joined(answers, self.wanted());
        self.listed.keys.extend(keys);
        if self.wanted() == 0 && failpoints::is_planted(PlantedBug::SkipKeysAfterFullPage) {
            through.clear();
        }
        self.owners.next_range();
        (self.busy, self.has_progress) = (false, true);
        let partitions = 1_u32 << self.ring.layout().partition_bits();
        let more = self.cursor.advance(through) && u32::from(self.cursor.partition) < partitions;
        // Stop at the time limit even if few keys were found, as when a far larger bucket shares the slice: a page that
        // timed out would start over. Each page reads at least one range, so that the listing makes progress.
        let enough = self.wanted() == 0 || now >= self.page_end;
        if more && enough {
            self.listed.next = self.cursor.encode();
        }
        self.done = !more || enough;
    }
}

/// The owners of the partition that a cursor is in.
fn placement(ring: &Ring, bucket: &Bucket, cursor: &Cursor) -> Placement {
    let partition = PartitionId(cursor.partition);
    ring.layout().placement(partition, bucket.n)
}

/// Returns the live keys of all replies up to the position that every reply has reached, and that position. An empty
/// position means the end of the partition.
fn joined(answers: Vec<ReplicaListed>, wanted: usize) -> (Vec<Bytes>, Bytes) {
    let through = answers.iter().map(|answer| &answer.through).filter(|key| !key.is_empty()).min();
    let mut through = through.cloned().unwrap_or_default();
    let mut keys: BTreeMap<Bytes, bool> = BTreeMap::new();
    for (key, live) in answers.into_iter().flat_map(|answer| answer.keys) {
        if through.is_empty() || key <= through {
            *keys.entry(key).or_default() |= live;
        }
    }
    let mut listed = Vec::new();
    for (key, _) in keys.into_iter().filter(|(_, live)| *live) {
        if listed.len() == wanted {
            break;
        }
        if listed.len() + 1 == wanted {
            through = key.clone();
        }
        listed.extend(StoredKey::parse(key).map(|stored| stored.key()));
    }
    (listed, through)
}

/// The requests of a listing, for one range at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct Owners {
    /// Owners asked for the current range, in order.
    asked: Vec<NodeId>,
    /// Owners that were asked and have not replied.
    in_flight: Vec<NodeId>,
    /// The time after which the owners that have not replied count as slow.
    hedge_at: Moment,
    /// Slow owners. The listing asks a slow owner last, and does not rely on the owner until it replies.
    slow: BTreeSet<NodeId>,
}

impl Owners {
    /// The next owner to ask, if the requests in flight are too few to supply the missing replies.
    pub(super) fn next(&mut self, owners: &[NodeId], missing: usize, now: Moment) -> Option<NodeId> {
        if now >= self.hedge_at {
            self.slow.extend(&self.in_flight);
        }
        let expected = self.in_flight.iter().filter(|owner| !self.slow.contains(owner));
        if expected.count() >= missing {
            return None;
        }
        let unasked = self.unasked(owners);
        let owner = unasked.min_by_key(|owner| self.slow.contains(owner))?;
        self.asked.push(owner);
        self.in_flight.push(owner);
        self.hedge_at = now.after(LIST_HEDGE);
        Some(owner)
    }

    /// The time until which to wait for the requests in flight, if any.
    pub(super) fn wait_until(&self, owners: &[NodeId], deadline: Moment) -> Option<Moment> {
        self.in_flight.first()?;
        match self.unasked(owners).next() {
            Some(_) => Some(self.hedge_at.min(deadline)),
            None => Some(deadline),
        }
    }

    /// Records a reply, possibly for an earlier range.
    pub(super) fn answered(&mut self, owner: NodeId) {
        self.slow.remove(&owner);
    }

    /// Records the end of the request for the current range.
    pub(super) fn ended(&mut self, owner: NodeId) {
        self.in_flight.retain(|other| *other != owner);
    }

    pub(super) fn next_range(&mut self) {
        self.asked.clear();
        self.in_flight.clear();
    }

    fn unasked(&self, owners: &[NodeId]) -> impl Iterator<Item = NodeId> {
        owners.iter().copied().filter(|owner| !self.asked.contains(owner))
    }
}

#[cfg(test)]
mod tests;
