//! Merges a record from another replica into the local record, using the slice clocks of both sides.
//!
//! A slice clock proves a write obsolete even after the record that replaced it is purged: an owner that has processed
//! a write's dot but lacks its version must have seen the version replaced (REPLICATION.md, "Slice clocks and GC").

use bytes::Bytes;

use super::command::Command;
use crate::anti_entropy::gc::{Clocks, SliceClock};
use crate::failpoints::{self, PlantedBug};
use crate::store::SliceId;
use crate::version::{ConflictRule, Dot, Generation, Losses, Record, RecordError};

/// The dots that the local replica has processed in one slice.
pub(super) struct Processed<'a>(Option<(&'a Clocks, SliceId)>);

impl<'a> Processed<'a> {
    /// The processed dots for the slice of a command's key. Empty on a fallback: a fallback removes its records after
    /// handoff, so it can't tell an obsolete write from a delivered write.
    pub(super) fn of<A>(command: &Command<A>, clocks: &'a Clocks) -> Self {
        let is_owner = command.stands_in_for.is_none();
        Self(is_owner.then(|| (clocks, command.key.slice())))
    }

    pub(super) fn is_owner(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn covers(&self, dot: Dot) -> bool {
        self.0.is_some_and(|(clocks, slice)| clocks.covers(slice, dot))
    }

    fn oldest_open(&self) -> Generation {
        self.0.map_or_else(Generation::default, |(clocks, slice)| clocks.oldest_open(slice))
    }

    /// Whether a dot is at or below the slice's GC watermark: every owner has processed it.
    pub(super) fn is_at_watermark(&self, slice: SliceId, dot: Dot) -> bool {
        self.0.is_some_and(|(clocks, _)| clocks.is_at_watermark(slice, dot))
    }

    /// Whether every attempt of the write with this dot has ended and is known to this replica. A dot at or below the
    /// GC watermark qualifies, unless this store has since lost a record of the slice.
    pub(super) fn has_ended(&self, dot: Dot) -> bool {
        let is_at_watermark = self.0.is_some_and(|(clocks, slice)| clocks.is_at_watermark(slice, dot));
        is_at_watermark && self.covers(dot) || failpoints::is_planted(PlantedBug::DropDedupIdsAtOnce)
    }

    /// Whether a dot's counter was pruned from the record: the dot was processed, but the record lacks its origin.
    pub(super) fn has_taken(&self, record: &Record, dot: Dot) -> bool {
        !record.history().knows(dot.origin) && self.covers(dot)
    }
}

/// Merges an incoming record into the local record. Returns `None` if the whole record is obsolete and is not stored.
/// `theirs` is the sending peer's slice clock; `settle` is called with the merged record and the incoming record.
pub(super) fn merge(
    rule: ConflictRule,
    local: Option<&Bytes>,
    incoming: &Bytes,
    ours: &Processed<'_>,
    theirs: Option<&SliceClock>,
    settle: impl FnOnce(&mut Record, &Record),
) -> Result<(Option<Bytes>, Losses), RecordError> {
    if failpoints::is_planted(PlantedBug::IgnoreSliceClocks) && (ours.is_owner() || theirs.is_some()) {
        return merge(rule, local, incoming, &Processed(None), None, settle);
    }
    // Fast path: the incoming record is the direct successor of the local record.
    if let (Some(local), None) = (local, theirs)
        && !rule.keeps_greatest_stamp()
        && let Some((dot, losses)) = Record::succeeds(incoming, local, |dot| ours.has_ended(dot))
        && !ours.covers(dot)
    {
        return Ok((Some(incoming.clone()), losses));
    }
    let mut record = local.map_or_else(|| Ok(Record::new()), Record::decode_unchecked)?;
    let mut other = Record::decode(incoming)?;
    // Compare the records before either record drops a version.
    let ours_spares = Sparing::of(&other, &record, |dot| ours.covers(dot), || ours.oldest_open());
    let theirs =
        theirs.map(|clock| (clock, Sparing::of(&record, &other, |dot| clock.covers(dot), || clock.oldest_open())));
    let is_stale = other.drop_obsolete(&record, |dot| ours_spares.proves_obsolete(|dot| ours.covers(dot), dot));
    if local.is_none() {
        let is_known = other.is_purgeable(|dot| ours.covers(dot));
        let record = if is_stale { other.encode() } else { incoming.clone() };
        return Ok(((!is_known).then_some(record), Losses::default()));
    }
    let ended = record.ended_writes(|dot| ours.has_ended(dot));
    other.settle(|dot| ours.has_taken(&record, dot));
    if let Some((theirs, sparing)) = theirs {
        record.drop_obsolete(&other, |dot| sparing.proves_obsolete(|dot| theirs.covers(dot), dot));
        record.settle(|dot| theirs.covers(dot) && !other.history().knows(dot.origin));
    }
    let losses = record.merge(&other, rule);
    if let Some(ended) = ended {
        record.remove_dedup_ids(&ended);
    }
    record.unpin_dedup_ids(|dot| ours.has_ended(dot));
    settle(&mut record, &other);
    Ok((Some(record.encode()), losses))
}

/// The versions of a record that an owner's clock covers, and yet does not prove obsolete.
///
/// The clock of a closed origin also covers writes that no owner received. An owner that still has the value replaced
/// by such a write has not processed the write; dropping the write's version would lose both values.
struct Sparing {
    /// Closed origins of this generation and later ones are spared; `None` if no version is spared.
    from: Option<Generation>,
}

impl Sparing {
    /// `owner` is the record of the owner whose clock is described by `covers` and `oldest_open`.
    fn of(record: &Record, owner: &Record, covers: impl Fn(Dot) -> bool, oldest_open: impl Fn() -> Generation) -> Self {
        if !record.replaces(owner) {
            return Self { from: None };
        }
        // The deleted values of an old copy are in closed generations too. They stay obsolete if the owner's value can
        // be gone for another cause: a recent write that the owner lacks, or an expiry.
        let oldest_open = oldest_open();
        // An unconfirmed origin may be in use now, whatever its generation.
        let is_old = |dot: Dot| dot.origin.tag().is_confirmed() && dot.origin.generation() <= oldest_open;
        let has_other_cause = || {
            !record.history().is_within(|dot| is_old(dot) || owner.history().contains(dot) || covers(dot))
                || record.replaced_of(owner).all(|version| version.expiry().is_some())
        };
        let drops_closed = oldest_open > Generation(0) && has_other_cause();
        Self { from: Some(if drops_closed { oldest_open } else { Generation(0) }) }
    }

    /// Whether the clock of an owner that lacks a version proves the version obsolete.
    fn proves_obsolete(&self, covers: impl Fn(Dot) -> bool, dot: Dot) -> bool {
        let may_spare = self.from.is_some_and(|from| dot.origin.generation() >= from);
        // A clock covers the counter `u64::MAX` only for a closed origin.
        covers(dot) && !(may_spare && covers(Dot { counter: u64::MAX, ..dot }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::node::ShardId;
    use crate::store::Batch;
    use crate::time::WallTime;
    use crate::version::Extras;
    use crate::version::{Context, GenerationTag, Origin, RequestId, Stamp, Value, Version};

    const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

    fn dot(counter: u64) -> Dot {
        let origin = Origin(1);
        Dot { origin, counter }
    }

    /// A record with one value.
    fn value(counter: u64) -> Record {
        let mut record = Record::new();
        let version = Version {
            dot: dot(counter),
            aliases: Vec::new(),
            extras: Extras::default(),
            repeated: false,
            request: RequestId::new(u128::from(counter)),
            stamp: Stamp(counter),
            value: Value::Live { bytes: Bytes::from_static(b"value"), attributes: None },
        };
        record.write(version, ConflictRule::Siblings);
        record
    }

    /// The record after a delete.
    fn deleted(mut record: Record, counter: u64) -> Record {
        let (context, request): (Context, _) = (record.context(), RequestId::new(9));
        record.replace(&context, request, ConflictRule::Siblings);
        record.see(dot(counter));
        record
    }

    fn clocks(counter: u64) -> Clocks {
        let mut clocks = Clocks::new(ShardId(0), 1);
        clocks.minted(dot(counter));
        let change = clocks.write(&mut Batch::new());
        clocks.committed(change, true);
        clocks
    }

    fn merged(
        local: Option<&Record>,
        incoming: &Record,
        (ours, theirs): (u64, Option<u64>),
        rule: ConflictRule,
    ) -> Option<Record> {
        let (clocks, local) = (clocks(ours), local.map(Record::encode));
        let theirs = theirs.map(clocks_of);
        let ours = Processed(Some((&clocks, SLICE)));
        let merged = merge(rule, local.as_ref(), &incoming.encode(), &ours, theirs.as_ref(), |_, _| {});
        let (record, _) = merged.unwrap();
        record.map(|record| Record::decode(&record).unwrap())
    }

    fn clocks_of(counter: u64) -> SliceClock {
        clocks(counter).of(SLICE)
    }

    const RULES: [ConflictRule; 2] = [ConflictRule::Siblings, ConflictRule::Lww];

    #[test]
    fn a_merge_does_not_resurrect_a_purged_write_that_the_slice_clock_covers() {
        for rule in RULES {
            let (old, new) = (value(5), value(6));
            assert_eq!(merged(None, &old, (5, None), rule), None);
            assert_eq!(merged(None, &old, (4, None), rule), Some(old.clone()));
            let record = merged(Some(&new), &old, (5, None), rule).unwrap();
            assert_eq!(record.versions(), new.versions());
        }
    }

    #[test]
    fn a_merge_drops_a_value_that_the_peer_has_processed_and_purged() {
        for rule in RULES {
            let (old, nothing) = (value(5), Record::new());
            let kept = merged(Some(&old), &nothing, (9, Some(4)), rule).unwrap();
            assert_eq!(kept, old);
            let dropped = merged(Some(&old), &nothing, (9, Some(5)), rule).unwrap();
            assert_eq!(dropped.versions(), []);
            let same = merged(Some(&old), &old, (9, Some(5)), rule).unwrap();
            assert_eq!(same, old);
        }
    }

    #[test]
    fn a_merge_stores_a_tombstone_unless_the_slice_clock_covers_it() {
        let tombstone = deleted(value(5), 6);
        let rule = ConflictRule::Siblings;
        assert_eq!(merged(None, &tombstone, (6, None), rule), None);
        let stored = merged(None, &tombstone, (5, None), rule);
        assert_eq!(stored, Some(tombstone));
    }

    #[test]
    fn a_fallback_has_no_slice_clock_and_drops_no_version_in_a_merge() {
        let old = value(5).encode();
        let merged = merge(ConflictRule::Siblings, None, &old, &Processed(None), None, |_, _| {});
        assert_eq!(merged.unwrap().0, Some(old));
    }

    #[test]
    fn a_write_of_a_closed_origin_is_merged_entirely_or_not_at_all() {
        let closed = u64::MAX;
        for rule in RULES {
            // The history of the update covers the older dot of its origin.
            let (old, update) = (value(5), value(6));
            let at_a_peer = merged(Some(&old), &update, (closed, None), rule).unwrap();
            assert_eq!(at_a_peer.versions(), update.versions());
            let at_home = merged(Some(&update), &old, (6, Some(closed)), rule).unwrap();
            assert_eq!(at_home.versions(), update.versions());
            assert_eq!(merged(None, &update, (closed, None), rule), None);
        }
    }

    /// A record with these live values and replaced writes. Each number is the generation tag of a write's origin.
    fn of_generations(live: &[u16], replaced: &[u16], expiry: Option<WallTime>) -> Record {
        let dot = |generation: &u16| Dot { origin: Origin::new(1, GenerationTag(*generation)), counter: 1 };
        let mut record = Record::new();
        for generation in live {
            let mut version =
                Version { dot: dot(generation), ..value(u64::from(*generation) + 1).versions()[0].clone() };
            version.extras.expires_ms = expiry.map_or(0, |expiry| expiry.0);
            let mut own = Record::new();
            own.write(version, ConflictRule::Siblings);
            record.merge(&own, ConflictRule::Siblings);
        }
        replaced.iter().for_each(|generation| record.see(dot(generation)));
        record
    }

    /// The live values after an owner that has closed the generations before 8 has met an old copy, in either direction.
    fn after_meeting(owner: &Record, copy: &Record) -> Vec<u16> {
        let (mut closed, mut clocks) = (SliceClock::default(), Clocks::new(ShardId(0), 1));
        closed.close_before(Generation(8));
        clocks.join(SLICE, &closed);
        let change = clocks.write(&mut Batch::new());
        clocks.committed(change, true);
        let live = |local: &Record, incoming: &Record, ours, theirs| {
            let merged =
                merge(ConflictRule::Siblings, Some(&local.encode()), &incoming.encode(), &ours, theirs, |_, _| {});
            let record = Record::decode(&merged.unwrap().0.unwrap()).unwrap();
            Vec::from_iter(record.versions().iter().map(|version| version.dot.origin.tag().0))
        };
        let at_the_owner = live(owner, copy, Processed(Some((&clocks, SLICE))), None);
        assert_eq!(live(copy, owner, Processed(None), Some(&closed)), at_the_owner);
        at_the_owner
    }

    #[test]
    fn a_closed_generation_is_spared_only_if_nothing_else_explains_a_replaced_value() {
        let record = |live: &[u16], replaced: &[u16]| of_generations(live, replaced, None);
        // Write 2 had timed out, and has replaced value 1; the recent sibling 9 is known to both sides.
        assert_eq!(after_meeting(&record(&[1], &[]), &record(&[2], &[1])), [2]);
        assert_eq!(after_meeting(&record(&[1, 9], &[]), &record(&[2, 9], &[1])), [2, 9]);
        // Value 2 was deleted, and value 1 is replaced by the recent write 9, or has expired.
        assert_eq!(after_meeting(&record(&[1], &[]), &record(&[2, 9], &[1])), [9]);
        let provisional = Generation(0).provisional().0;
        assert_eq!(after_meeting(&record(&[1], &[]), &record(&[2, provisional], &[1])), [provisional]);
        assert_eq!(after_meeting(&of_generations(&[1], &[], Some(WallTime(9))), &record(&[2], &[1])), [0; 0]);
    }
}
