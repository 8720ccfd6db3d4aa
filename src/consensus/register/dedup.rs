//! Dedup entries: the outcomes of a register's last writes, for their retries (CONSENSUS.md, "Retries").
//!
//! ```text
//!   evicted timestamp u64 | retry timestamp u64 | length u16 | Redis replies of the last entry, or item outcomes
//!     | (request id u64 | timestamp u64 | version u64 | verdict u8 | number i64) …
//! ```
//!
//! If the length has its highest bit set, the entries are [packed](super::packed_entries).

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes};

use super::item_reply::ItemReply;
use super::operation::{Change, Operation};
use super::outcome::{Applied, Payload, Verdict};
use super::{item_outcomes, packed_entries};
use crate::failpoints::{self, PlantedBug};
use crate::time::WallTime;
use crate::version::Stamp;

/// The fewest entries kept: enough for a key that one client writes at a time.
const ENTRIES_MIN: usize = 8;

/// 33 kB, which a hot key reaches only around a failover.
const ENTRIES_MAX: usize = 1024;

/// The most entries that are kept because they are recent: 2 kB.
const RECENT_ENTRIES_MAX: usize = 64;

/// The same for an item of a table: 3 kB if they are packed. Its owners keep the earlier entries in memory.
const RECENT_ITEM_ENTRIES_MAX: usize = 256;

/// A hot key keeps the entries of this many batches, since their replies may all be in flight when the proposer fails.
const BATCHES_KEPT: usize = 4;

/// One retry is a sign of a failover, whose other retries arrive within the attempt timeout of their clients.
const FAILOVER_MS: u64 = 3_000;

/// The longest Redis replies that are kept, and only for the last entry. They may hold the old value.
const REPLIES_LEN_MAX: usize = 4096;

/// The verdict in an entry whose replies or outcome are kept apart from it.
const REPLIES_TAG: u8 = 8;

const IS_PACKED: u16 = 1 << 15;

pub(super) const ENTRY_LEN: usize = 33;

pub(super) type Entry = [u8; ENTRY_LEN];

/// A write that meets a stall is retried within this time.
const STALL_MS: u64 = 300;

/// Which dedup entries the registers of a bucket keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DedupPolicy {
    /// The age at which an entry is evicted.
    pub(super) age_max_ms: u64,
    /// A busy key keeps up to `recent_max` entries of the last `recent_ms`.
    pub(super) recent_ms: u64,
    pub(super) recent_max: usize,
    pub(super) replies: KeptReplies,
    pub(super) form: Form,
    /// After a jump of the clocks, the time that it would be without the jump.
    pub(super) before_jumps: Option<WallTime>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Form {
    #[default]
    Fixed,
    Packed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeptReplies {
    /// The Redis replies of the last entry.
    OfLastEntry,
    /// The outcomes of an item's writes. The owners' dedup histories keep what the record has no room for.
    OfAllEntries,
}

impl DedupPolicy {
    /// For the keys of any bucket but a table. No attempt that is older than `attempt_age_ms` is accepted.
    pub fn of_keys(attempt_age_ms: u64) -> Self {
        let replies = KeptReplies::OfLastEntry;
        Self {
            age_max_ms: attempt_age_ms,
            recent_ms: STALL_MS,
            recent_max: RECENT_ENTRIES_MAX,
            replies,
            form: Form::Fixed,
            before_jumps: None,
        }
    }

    /// For the items of a table, whose SDKs may retry for `window_ms` without a timestamp.
    pub fn of_items(window_ms: u64) -> Self {
        let replies = KeptReplies::OfAllEntries;
        Self {
            age_max_ms: window_ms,
            recent_ms: u64::MAX,
            recent_max: RECENT_ITEM_ENTRIES_MAX,
            replies,
            form: Form::Fixed,
            before_jumps: None,
        }
    }

    /// Needs cluster version 4.
    #[must_use]
    pub fn packed(self) -> Self {
        Self { form: Form::Packed, ..self }
    }

    /// Measures ages from `time`: after a jump ahead, an entry of a second ago seems older than any retry.
    #[must_use]
    pub fn after_jumps_from(self, time: Option<WallTime>) -> Self {
        if failpoints::is_planted(PlantedBug::AgeEntriesByAJumpedClock) {
            return self;
        }
        Self { before_jumps: time, ..self }
    }

    /// The time before which an entry is evicted as old.
    fn oldest(&self, now: WallTime) -> WallTime {
        WallTime(now.min(self.before_jumps.unwrap_or(now)).0.saturating_sub(self.age_max_ms))
    }
}

/// What the history of a hot item knows of some requests of one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Recalled {
    pub ids: BTreeSet<u64>,
    pub entries: Vec<Entry>,
    /// The highest timestamp of an entry that the history lacks too.
    pub forgotten: Stamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DedupEntries {
    /// The highest timestamp of an evicted entry.
    evicted: Stamp,
    /// The highest timestamp of a retry.
    repeated: Stamp,
    /// Oldest first. Entries stay encoded, since a write only looks for one id and appends one entry.
    entries: Vec<Entry>,
    replies: Vec<u8>,
    form: Form,
    /// Not stored in the record.
    recalled: Option<Box<Recalled>>,
    /// Not stored in the record: the outcomes of an item that the batch has evicted, or has recalled for a retry.
    evicted_outcomes: Vec<(Entry, Bytes)>,
}

impl DedupEntries {
    pub(super) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let evicted = Stamp(bytes.try_get_u64().ok()?);
        let repeated = Stamp(bytes.try_get_u64().ok()?);
        let len = bytes.try_get_u16().ok()?;
        let replies = bytes.split_off(..usize::from(len & !IS_PACKED))?.to_vec();
        if len & IS_PACKED > 0 {
            let entries = packed_entries::unpack(bytes)?;
            return Some(Self { evicted, repeated, entries, replies, form: Form::Packed, ..Self::default() });
        }
        let mut entries = Vec::with_capacity(bytes.len() / ENTRY_LEN + 1);
        entries.extend_from_slice(bytes.as_chunks().0);
        bytes.len().is_multiple_of(ENTRY_LEN).then_some(Self { evicted, repeated, entries, replies, ..Self::default() })
    }

    /// Encodes the register's `version`, followed by the entries.
    pub(super) fn encode_after(&self, version: u64) -> Vec<u8> {
        let head = [version, self.evicted.0, self.repeated.0].map(u64::to_be_bytes);
        let (head, entries, len) = (head.as_flattened(), self.entries.as_flattened(), self.replies.len() as u16);
        if self.form == Form::Fixed {
            return [head, &len.to_be_bytes(), &self.replies, entries].concat();
        }
        let mut state = [head, &(len | IS_PACKED).to_be_bytes(), &self.replies].concat();
        state.reserve(entries.len() / 2);
        packed_entries::pack(&self.entries, &mut state);
        state
    }

    /// The state of a register without the replies that it keeps for retries; `None` if it stays the same. The entries are
    /// not packed, since a backup may be restored at cluster version 3.
    pub(super) fn without_replies(mut state: &[u8]) -> Option<Vec<u8>> {
        let version = state.try_get_u64().ok()?;
        let entries =
            Self::parse(state).filter(|entries| !entries.replies.is_empty() || entries.form == Form::Packed)?;
        Some(Self { replies: Vec::new(), form: Form::Fixed, ..entries }.encode_after(version))
    }

    pub(super) fn has_replies_before(&self, time: WallTime) -> bool {
        !self.replies.is_empty() && self.entries.iter().any(|entry| stamp(entry).time() < time)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(super) fn evicted(&self) -> Stamp {
        self.evicted
    }

    /// The ids of the writes that have no entry, but may have had one that was evicted.
    pub(super) fn ids_in_doubt(&self, operations: &[Operation], policy: &DedupPolicy) -> BTreeSet<u64> {
        let mut ids = BTreeSet::new();
        for operation in operations {
            if operation.is_write()
                && self.may_have_evicted(operation, policy)
                && self.entry(short_id(operation)).is_none()
            {
                ids.insert(u64::from_be_bytes(short_id(operation)));
            }
        }
        ids
    }

    pub(super) fn set_recalled(&mut self, recalled: Recalled) {
        self.recalled = Some(Box::new(recalled));
    }

    /// Asks `cached` for the outcome of each retried write of an item that has an entry, but no outcome in the record.
    pub(super) fn recall_outcomes(
        &mut self,
        operations: &[Operation],
        mut cached: impl FnMut(&Entry) -> Option<Bytes>,
    ) {
        for operation in operations {
            if operation.is_retry
                && let Some(&entry) = self.entry(short_id(operation))
                && entry[24] == REPLIES_TAG
                && self.outcome_of(&entry).is_none()
                && let Some(outcome) = cached(&entry)
            {
                self.evicted_outcomes.push((entry, outcome));
            }
        }
    }

    pub(super) fn take_evicted_outcomes(&mut self) -> Vec<(Entry, Bytes)> {
        std::mem::take(&mut self.evicted_outcomes)
    }

    fn entry(&self, id: [u8; 8]) -> Option<&Entry> {
        match self.entries.iter().find(|entry| entry[..8] == id) {
            Some(entry) => Some(entry),
            None => self.recalled.as_ref()?.entries.iter().find(|entry| entry[..8] == id),
        }
    }

    fn outcome_of(&self, entry: &Entry) -> Option<Bytes> {
        if let Some(outcome) = item_outcomes::find(&self.replies, id_of(entry).to_be_bytes()) {
            return Some(Bytes::copy_from_slice(outcome));
        }
        let (_, outcome) = self.evicted_outcomes.iter().find(|(evicted, _)| evicted == entry)?;
        Some(outcome.clone())
    }

    /// The verdict, the version and the kept replies of an earlier attempt; `None` if the operation has no entry.
    pub(super) fn find(&self, operation: &Operation, kept: KeptReplies) -> Option<(Verdict, u64, Option<Payload>)> {
        let id = short_id(operation);
        let entry = self.entry(id)?;
        let mut rest = &entry[16..];
        let version = rest.get_u64();
        let verdict = match (rest.get_u8(), rest.get_i64()) {
            (0, total) => Verdict::Changed(total),
            (1, _) => Verdict::Unchanged,
            (2, _) => Verdict::ConditionFailed,
            (3, total) => Verdict::OutOfRange(total),
            (4, _) => Verdict::NotAnInteger,
            (5, number) => Verdict::Integer(number),
            (6, _) => Verdict::Ok,
            (7, _) => Verdict::Nil,
            _ => Verdict::Replies,
        };
        if verdict == Verdict::Replies && failpoints::is_planted(PlantedBug::RunRepeatedCommands) {
            return None;
        }
        let payload = match (&operation.change, kept) {
            (Change::Port(_), KeptReplies::OfAllEntries) => {
                let outcome = if verdict == Verdict::Ok { Some(Bytes::new()) } else { self.outcome_of(entry) };
                let payload = outcome.map(|outcome| Payload::Item(ItemReply { outcome, entries: None }));
                return Some((verdict, version, payload));
            }
            (Change::Port(write), KeptReplies::OfLastEntry) => {
                let mut replies = write.port.rules.replies_of(verdict);
                if !self.replies.is_empty() && self.entries.last()?[..8] == id {
                    replies = Some(self.replies.clone().into());
                }
                replies.map(|replies| Payload::Commands { replies, len_near_limit: None })
            }
            _ => None,
        };
        if failpoints::is_planted(PlantedBug::IgnoreDedupEntries) { None } else { Some((verdict, version, payload)) }
    }

    /// For an operation without an entry: whether another attempt of it may have had an entry that was evicted.
    pub(super) fn may_have_evicted(&self, operation: &Operation, policy: &DedupPolicy) -> bool {
        let mut earliest = operation.earliest_stamp();
        // A list with room has evicted only entries that were old before the jump.
        if let Some(time) = policy.before_jumps
            && earliest < operation.stamp
            && self.len() >= policy.recent_max
        {
            earliest = earliest.min(Stamp::next(policy.oldest(time), Stamp::ZERO));
        }
        if let Some(recalled) = &self.recalled
            && recalled.ids.contains(&u64::from_be_bytes(short_id(operation)))
            && earliest > recalled.forgotten
        {
            return false;
        }
        let may_follow_a_retry =
            operation.stamp <= self.repeated && !failpoints::is_planted(PlantedBug::IgnoreRepeatStamp);
        (operation.is_retry || may_follow_a_retry)
            && earliest <= self.evicted
            && !failpoints::is_planted(PlantedBug::IgnoreEvictedStamp)
    }

    /// Lowers timestamps beyond `latest` to `now`; returns whether there were any. Such timestamps come from a majority
    /// of wrong clocks, and would refuse all writes until the true time has caught up.
    pub(super) fn forget_future(&mut self, now: WallTime, latest: WallTime) -> bool {
        let mut has_lowered = false;
        for stamp in [&mut self.evicted, &mut self.repeated] {
            if now != WallTime::UNKNOWN && stamp.time() > latest {
                *stamp = Stamp::next(now, Stamp::ZERO);
                has_lowered = true;
            }
        }
        has_lowered
    }

    /// Makes a hot key keep its entries as it does after a retry. A new proposer would otherwise evict them before the
    /// retries of its predecessor's writes arrive.
    pub(super) fn expect_retries(&mut self, now: WallTime) {
        if now.0.abs_diff(self.evicted.time().0) < FAILOVER_MS {
            // A later timestamp would refuse first attempts that are still on their way, or whose clock is behind.
            let latest = Stamp::next(WallTime(now.0.saturating_sub(FAILOVER_MS / 3)), Stamp::ZERO);
            self.repeated = self.repeated.max(self.evicted.min(latest));
        }
    }

    pub(super) fn note_retry(&mut self, operation: &Operation) {
        self.repeated = self.repeated.max(operation.stamp);
    }

    pub(super) fn add(&mut self, operation: &Operation, applied: &Applied, version: u64, kept: KeptReplies) {
        let mut verdict = applied.verdict;
        let mut item_outcome = None;
        match applied.payload.as_deref() {
            Some(Payload::Item(reply)) if reply.outcome.is_empty() => verdict = Verdict::Ok,
            Some(Payload::Item(reply)) => (verdict, item_outcome) = (Verdict::Replies, Some(reply.outcome.clone())),
            // A native write to an item keeps the outcomes of the other writes.
            _ if kept == KeptReplies::OfAllEntries => {}
            Some(Payload::Commands { replies, .. })
                if verdict == Verdict::Replies && replies.len() <= REPLIES_LEN_MAX =>
            {
                self.replies = replies.to_vec();
            }
            _ => self.replies.clear(),
        }
        let (tag, number) = match verdict {
            Verdict::Changed(total) => (0, total),
            Verdict::Unchanged => (1, 0),
            Verdict::ConditionFailed => (2, 0),
            Verdict::OutOfRange(total) => (3, total),
            Verdict::NotAnInteger => (4, 0),
            Verdict::Integer(number) => (5, number),
            Verdict::Ok => (6, 0),
            Verdict::Nil => (7, 0),
            Verdict::Replies | Verdict::Blocked => (REPLIES_TAG, 0),
        };
        let mut entry = [0; ENTRY_LEN];
        let mut rest = &mut entry[..];
        rest.put_slice(&short_id(operation));
        rest.put_u64(operation.stamp.0);
        rest.put_u64(version);
        rest.put_u8(tag);
        rest.put_i64(number);
        self.entries.push(entry);
        if let Some(outcome) = item_outcome {
            for (id, evicted) in item_outcomes::push(&mut self.replies, short_id(operation), outcome, REPLIES_LEN_MAX) {
                if let Some(&entry) = self.entry(id) {
                    self.evicted_outcomes.push((entry, evicted));
                }
            }
        }
    }

    /// Evicts old and surplus entries after a batch. `before` is the number of entries before the batch.
    pub(super) fn evict(&mut self, before: usize, now: WallTime, policy: &DedupPolicy) {
        self.form = policy.form;
        let oldest = policy.oldest(now);
        let last = &self.entries[self.len().saturating_sub(policy.recent_max)..];
        let recent = last.iter().skip_while(|entry| now.0.abs_diff(stamp(entry).time().0) >= policy.recent_ms).count();
        let excess = self.excess(before, now, oldest, recent);
        for entry in self.entries.drain(..excess) {
            self.evicted = self.evicted.max(stamp(&entry));
            if policy.replies == KeptReplies::OfAllEntries
                && let Some(outcome) = item_outcomes::evict(&mut self.replies, &entry[..8])
            {
                self.evicted_outcomes.push((entry, outcome));
            }
        }
        self.evicted_outcomes.retain(|(entry, _)| stamp(entry).time() >= oldest);
    }

    /// The number of entries to evict if `recent` entries should stay.
    fn excess(&self, before: usize, now: WallTime, oldest: WallTime, recent: usize) -> usize {
        let is_failing_over = now.0.abs_diff(self.repeated.time().0) < FAILOVER_MS;
        // The list shrinks slowly, since large and small batches alternate.
        let wanted = (BATCHES_KEPT * (self.len() - before)).max(before * 7 / 8).max(recent);
        let kept = if is_failing_over { ENTRIES_MAX } else { wanted.clamp(ENTRIES_MIN, ENTRIES_MAX) };
        let aged = self.entries[..before].iter().take_while(|entry| stamp(entry).time() < oldest).count();
        self.entries.len().saturating_sub(kept).max(aged)
    }
}

pub(super) fn id_of(entry: &Entry) -> u64 {
    (&entry[..]).get_u64()
}

pub(super) fn version_of(entry: &Entry) -> u64 {
    (&entry[16..]).get_u64()
}

pub(super) fn stamp(entry: &Entry) -> Stamp {
    Stamp((&entry[8..]).get_u64())
}

/// A 64-bit hash of the request id, which is enough since ids are compared only within one key.
fn short_id(operation: &Operation) -> [u8; 8] {
    xxhash_rust::xxh3::xxh3_64(&operation.request.0).to_be_bytes()
}
