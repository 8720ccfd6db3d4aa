//! The clocks of a shard's slices.
//!
//! ```text
//!   a write is stored       ─► own: counts for every slice of the shard, one entry a batch
//!   an exchange is complete ─► joined: one slice, the clock that the peer had at its start
//!   a record is lost        ─► the clock of the slice is reset
//! ```
//!
//! A clock entry is written to the same log as the records that it covers, after them, and takes effect once the log is
//! synced. A store that loses the end of its log therefore never keeps a clock entry without its records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{SliceClock, SliceClocks};
use crate::key::{PartitionId, shard_of};
use crate::keyspace::Keyspace;
use crate::message::{DecodeError, decode_value, encode};
use crate::node::ShardId;
use crate::store::{Batch, Family, SliceId};
use crate::util::UnorderedMap;
use crate::version::{Dot, Generation, History, Origin, VersionVector};

/// The writes that a shard has processed in each slice that its node owns.
#[derive(Debug, Default)]
pub struct Clocks {
    shard: ShardId,
    shards: u16,
    /// The last dot that this shard has minted from each origin. The writes of all earlier dots are stored as well.
    own: VersionVector,
    /// The last dots that any shard of the node had minted before this start.
    earlier: Vec<(ShardId, u16, Dot)>,
    /// The origins from which this shard has minted a dot in any batch so far.
    origins: BTreeSet<Origin>,
    slices: UnorderedMap<SliceId, Entry>,
    /// The last dot that this shard has minted for the open batch.
    minted: Option<Dot>,
    /// The changed clock entries to write with the open batch.
    changed: BTreeMap<SliceId, Entry>,
    /// The newest clock entries that are written but not synced. An entry takes effect only once it is synced.
    pending: BTreeMap<SliceId, Entry>,
    /// The changes that are written and not synced.
    written: ClockChange,
    /// GC watermark per slice: every owner has processed these writes, and no fallback holds any of them.
    gc_watermark: Arc<SliceClocks>,
}

/// The part of a clock that belongs to one slice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    joined: SliceClock,
    /// The origins that the shard had used when the slice lost a record. The slice's clock excludes their dots.
    lost: BTreeSet<Origin>,
}

#[derive(Debug, Default)]
pub struct ClockChange {
    own: VersionVector,
    slices: Vec<(SliceId, Entry)>,
}

impl ClockChange {
    fn is_empty(&self) -> bool {
        self.slices.is_empty() && self.own.dots().next().is_none()
    }
}

impl Clocks {
    /// The clocks of a shard without records.
    pub fn new(shard: ShardId, shards: u16) -> Self {
        Self { shard, shards, ..Self::default() }
    }

    /// Loads the entries of [`ClockKey::RANGE`].
    pub fn load(mut self, entries: &[(Bytes, Bytes)]) -> Result<Self, DecodeError> {
        for (key, value) in entries {
            match ClockKey::parse(key) {
                Some(ClockKey::Slice(slice)) => {
                    self.slices.insert(slice, decode_value(value)?);
                }
                Some(ClockKey::Own(shard, shards, origin)) => {
                    let counter = value[..].try_into().map_or(0, u64::from_be_bytes);
                    self.earlier.push((shard, shards, Dot { origin, counter }));
                    self.origins.insert(origin);
                }
                None => {}
            }
        }
        Ok(self)
    }

    /// The last dot that this node has minted from each origin and that belongs in the clock of a slice. The node's
    /// number of shards may have changed since the dots were minted.
    fn own(&self, slice: SliceId) -> impl Iterator<Item = Dot> {
        let of_slice = move |(shard, shards, _): &&(ShardId, u16, Dot)| shard_of(slice.partition, *shards) == *shard;
        let earlier = self.earlier.iter().filter(of_slice);
        let own = self.own.dots().chain(earlier.map(|(_, _, dot)| *dot));
        let lost = self.slices.get(&slice).map(|entry| &entry.lost);
        own.filter(move |dot| !lost.is_some_and(|lost| lost.contains(&dot.origin)))
    }

    /// The GC watermark: tombstones and dedup ids at or below it can be purged.
    pub fn gc_watermark_mut(&mut self) -> &mut Arc<SliceClocks> {
        &mut self.gc_watermark
    }

    /// Whether a dot is at or below the GC watermark of a slice.
    pub fn is_at_watermark(&self, slice: SliceId, dot: Dot) -> bool {
        let gc_watermark = self.gc_watermark.get(&slice);
        gc_watermark.is_some_and(|gc_watermark| gc_watermark.covers(dot))
    }

    /// Whether the clock of a slice covers a dot, which means that this node has processed the write.
    pub fn covers(&self, slice: SliceId, dot: Dot) -> bool {
        let joined = self.slices.get(&slice).map(|entry| &entry.joined);
        let covers = |own: Dot| own.origin == dot.origin && dot.counter <= own.counter;
        joined.is_some_and(|joined| joined.covers(dot)) || self.own(slice).any(covers)
    }

    /// The oldest generation that the clock of a slice has not closed.
    pub fn oldest_open(&self, slice: SliceId) -> Generation {
        self.slices.get(&slice).map_or_else(Generation::default, |entry| entry.joined.oldest_open())
    }

    pub fn of(&self, slice: SliceId) -> SliceClock {
        let entry = self.slices.get(&slice);
        let mut clock = entry.map_or_else(SliceClock::default, |entry| entry.joined.clone());
        self.own(slice).for_each(|dot| clock.cover(dot));
        clock
    }

    /// Whether the clock of a slice has an entry for any origin of `history`, or will have one after the next sync.
    pub fn claims(&self, slice: SliceId, history: &History) -> bool {
        let newest = self.changed.get(&slice).or(self.pending.get(&slice)).or(self.slices.get(&slice));
        let is_lost = |origin: &&Origin| newest.is_some_and(|entry| entry.lost.contains(*origin));
        let mut own = self.origins.iter().filter(|origin| !is_lost(origin));
        own.any(|origin| history.knows(*origin)) || newest.is_some_and(|entry| entry.joined.shares_origin(history))
    }

    /// Notes that the open batch has the record of a newly minted dot.
    pub fn minted(&mut self, dot: Dot) {
        debug_assert!(self.own.get(dot.origin) < Some(dot.counter), "the clock covers {dot} before it is written");
        debug_assert!(
            self.minted.is_none_or(|last| last.origin != dot.origin || last.counter < dot.counter),
            "{dot} is minted after {:?}",
            self.minted
        );
        self.minted = Some(dot);
        self.origins.insert(dot.origin);
    }

    /// Merges a peer's slice clock into the local clock. All the peer's records of the slice must be merged first.
    pub fn join(&mut self, slice: SliceId, clock: &SliceClock) {
        if !self.of(slice).includes(clock) {
            let newest = self.pending.get(&slice).or(self.slices.get(&slice));
            let stored = || newest.cloned().unwrap_or_default();
            let entry = self.changed.entry(slice).or_insert_with(stored);
            entry.joined.join(clock);
        }
    }

    /// Resets the clock of a slice that has lost a record, which may have held any dot. From now on the clock excludes
    /// the shard's origins so far, including the current `origin`.
    pub fn lose(&mut self, slice: SliceId, origin: Origin) {
        self.origins.insert(origin);
        let entry = Entry { joined: SliceClock::default(), lost: self.origins.clone() };
        self.pending.remove(&slice);
        self.slices.insert(slice, entry.clone());
        self.changed.insert(slice, entry);
    }

    /// Forgets this node's origins of the generations before `oldest_open`, which the clocks of all its slices have
    /// closed. Returns the deletions of their stored entries.
    pub fn forget_before(&mut self, oldest_open: Generation) -> Batch {
        let is_closed = |origin: Origin| origin.generation() < oldest_open;
        let own = self.own.dots().map(|dot| (self.shard, self.shards, dot));
        let mut deletions = Batch::new();
        for (shard, shards, dot) in own.chain(self.earlier.iter().copied()).filter(|(.., dot)| is_closed(dot.origin)) {
            deletions.delete(Family::Meta, ClockKey::Own(shard, shards, dot.origin).to_bytes());
        }
        self.own.retain(|dot| !is_closed(dot.origin));
        self.earlier.retain(|(.., dot)| !is_closed(dot.origin));
        self.origins.retain(|origin| !is_closed(*origin));
        deletions
    }

    /// Whether a synced batch would advance any clock.
    pub fn are_behind(&self) -> bool {
        self.minted.is_some() || !self.changed.is_empty() || !self.written.is_empty()
    }

    /// Adds the changed clock entries to the batch of the records.
    pub fn write(&mut self, batch: &mut Batch) -> ClockChange {
        let mut own = VersionVector::default();
        if let Some(dot) = self.minted.take() {
            let key = ClockKey::Own(self.shard, self.shards, dot.origin).to_bytes();
            let counter = Bytes::copy_from_slice(&dot.counter.to_be_bytes());
            batch.put(Family::Meta, key, counter);
            own.raise(dot);
        }
        let slices: Vec<_> = std::mem::take(&mut self.changed).into_iter().collect();
        for (slice, entry) in &slices {
            let key = ClockKey::Slice(*slice).to_bytes();
            batch.put(Family::Meta, key, encode(entry));
            self.pending.insert(*slice, entry.clone());
        }
        ClockChange { own, slices }
    }

    /// Notes the clock changes of a committed batch. They take effect once this batch or a later batch is synced.
    pub fn committed(&mut self, change: ClockChange, is_synced: bool) {
        change.own.dots().for_each(|dot| self.written.own.raise(dot));
        self.written.slices.extend(change.slices);
        if !is_synced {
            return;
        }
        let written = std::mem::take(&mut self.written);
        written.own.dots().for_each(|dot| self.own.raise(dot));
        for (slice, written) in written.slices {
            if self.pending.get(&slice) == Some(&written) {
                self.pending.remove(&slice);
            }
            let entry = self.slices.entry(slice).or_default();
            // If the `lost` sets differ, the slice has lost a record since this entry was written.
            if entry.lost == written.lost {
                entry.joined.join(&written.joined);
            }
        }
    }
}

// The stored form of the slice clocks.
//
// ```text
//   clock/s | partition u16 | n u8                     the joined peer clocks         big-endian
//   clock/o | shard u16 | shards u16 | origin u64      the own dots of an origin: counter u64
// ```
//
// The clocks are stored in the column family of node metadata. A store that can't read this family refuses to open:
// otherwise a lost clock entry could hide that a slice has lost a record.

const SLICE: &[u8] = b"clock/s";
const OWN: &[u8] = b"clock/o";
const LEN_MAX: usize = 19;

/// The key of a stored part of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockKey {
    /// The peer clocks that were joined to the clock of a slice.
    Slice(SliceId),
    /// The dots that a shard has minted from an origin. The `u16` is the node's shard count at the time of minting.
    Own(ShardId, u16, Origin),
}

impl ClockKey {
    /// The key range of all stored clock entries.
    pub const RANGE: (&'static [u8], &'static [u8]) = (b"clock/", b"clock0");

    pub fn to_bytes(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(LEN_MAX);
        match self {
            Self::Slice(SliceId { partition, keyspace: Keyspace(n) }) => {
                bytes.put_slice(SLICE);
                bytes.put_u16(partition.0);
                bytes.put_u8(n);
            }
            Self::Own(shard, shards, origin) => {
                bytes.put_slice(OWN);
                bytes.put_u16(shard.0);
                bytes.put_u16(shards);
                bytes.put_u64(origin.0);
            }
        }
        bytes.freeze()
    }

    /// Decodes a stored clock key; `None` for any other key of the column family.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        if let Some([high, low, n]) = bytes.strip_prefix(SLICE) {
            let partition = PartitionId(u16::from_be_bytes([*high, *low]));
            return Some(Self::Slice(SliceId { partition, keyspace: Keyspace(*n) }));
        }
        let (shard, rest) = bytes.strip_prefix(OWN)?.split_first_chunk()?;
        let (shards, origin) = rest.split_first_chunk()?;
        let shard = ShardId(u16::from_be_bytes(*shard));
        let origin = Origin(u64::from_be_bytes(origin.try_into().ok()?));
        Some(Self::Own(shard, u16::from_be_bytes(*shards), origin))
    }
}

#[cfg(test)]
mod tests;
