//! Fast path for merges: recognizes a record that directly succeeds another record.
//!
//! In most merges, a replica receives a write whose coordinator had the same record as the replica. The result of such
//! a merge is the newer record, so neither record has to be decoded and encoded again.

use bytes::Bytes;

use super::encoding::{BODY_AT, FIELDS_OF_UNRESOLVED, TAG_LIVE, VERSION_FIELDS, has_feed_dot};
use super::fields::FieldReader;
use super::{DedupIds, Dot, Losses, Origin, Record, RequestId, Stamp, planted};
use crate::limits::COUNTERS_KEPT_MAX;
use crate::time::WallTime;

impl Record {
    /// Checks whether merging two records yields just the newer record, in a bucket with siblings. Returns the new dot
    /// and the merge's losses, or `None` if a full merge is needed. The older record's checksum must already be
    /// verified. The older write needs no dedup id if `has_ended` is true for all dots of the older record.
    pub fn succeeds(newer: &Bytes, older: &Bytes, has_ended: impl Fn(Dot) -> bool) -> Option<(Dot, Losses)> {
        if Self::check(newer).is_err() || planted::merge_bug().is_some() {
            return None;
        }
        let newer = Outline::of(newer)?;
        let losses = newer.succeeds(&Outline::of(older)?, has_ended)?;
        Some((newer.dot, losses))
    }

    /// The stamp of an encoded register, without decoding it; `None` for any other record.
    pub(crate) fn register_stamp(record: &[u8]) -> Option<Stamp> {
        RegisterOutline::of(record).map(|outline| outline.stamp)
    }

    /// The expiry of an encoded register's value, without decoding the register; `None` if it has no such expiry, and
    /// for an unresolved register or any other record.
    pub(super) fn register_expiry(record: &[u8]) -> Option<WallTime> {
        let outline = RegisterOutline::of(record)?;
        if outline.is_unresolved {
            return None;
        }
        let mut fields = outline.value?;
        let _attributes = fields.attributes().ok()?;
        let _value = fields.bytes().ok()?;
        for _alias in 0..fields.list().ok()? {
            fields.dot().ok()?;
        }
        let _repeated = fields.flag().ok()?;
        let expires_ms = fields.number().ok()?;
        (expires_ms > 0).then_some(WallTime(expires_ms))
    }

    /// Whether an encoded register is [`Unresolved`](super::Unresolved), without decoding it.
    pub fn is_unresolved(record: &[u8]) -> bool {
        RegisterOutline::of(record).is_some_and(|outline| outline.is_unresolved)
    }

    /// Like [`Self::succeeds`], for two registers.
    pub(crate) fn outranks(newer: &Bytes, older: &Bytes) -> Option<Dot> {
        Self::check(newer).ok()?;
        let newer = RegisterOutline::of(newer)?;
        let older = RegisterOutline::of(older)?;
        (newer.stamp > older.stamp && newer.covered.includes(&older.covered)).then_some(newer.dot)
    }

    /// Whether a verified record has nothing to prune: one value, few counters and no dedup id, like most records.
    pub(crate) fn is_plain(record: &Bytes) -> bool {
        Outline::of(record)
            .is_some_and(|outline| outline.covered.left as usize <= COUNTERS_KEPT_MAX && outline.dedup_ids.is_empty())
    }
}

/// The common shape of a record: one version without aliases, and a history without single dots.
struct Outline<'record> {
    covered: Covered<'record>,
    dot: Dot,
    request: RequestId,
    repeated: bool,
    dedup_ids: DedupIds,
}

/// The counters of a record, in the order of their origins.
#[derive(Clone)]
struct Covered<'record> {
    left: u32,
    fields: FieldReader<'record>,
}

/// The start of a register.
struct RegisterOutline<'record> {
    covered: Covered<'record>,
    dot: Dot,
    stamp: Stamp,
    is_unresolved: bool,
    /// The fields after the stamp; `None` unless the only version is live.
    value: Option<FieldReader<'record>>,
}

impl<'record> RegisterOutline<'record> {
    fn of(record: &'record [u8]) -> Option<Self> {
        let (covered, mut fields) = Record::is_register(record).then(|| Covered::of(record))??;
        for _single in 0..fields.list().ok()? {
            fields.dot().ok()?;
        }
        let versions = fields.list().ok()?;
        let is_unresolved = fields.list().ok()? == FIELDS_OF_UNRESOLVED;
        let tag = fields.number().ok()?;
        let dot = fields.dot().ok()?;
        let _request = fields.request().ok()?;
        let stamp = Stamp(fields.number().ok()?);
        Some(Self { covered, dot, stamp, is_unresolved, value: (versions == 1 && tag == TAG_LIVE).then_some(fields) })
    }
}

impl<'record> Outline<'record> {
    fn of(record: &'record Bytes) -> Option<Self> {
        let (covered, mut fields) = Covered::of(record)?;
        let (singles, versions) = (fields.list().ok()?, fields.list().ok()?);
        fields.tuple(VERSION_FIELDS).ok()?;
        let is_live = fields.number().ok()? == TAG_LIVE;
        let (dot, request) = (fields.dot().ok()?, fields.request().ok()?);
        let _stamp = fields.number().ok()?;
        let _attributes = fields.attributes().ok()?;
        let _value = fields.bytes().ok()?;
        let aliases = fields.list().ok()?;
        let repeated = fields.flag().ok()?;
        let dedup_ids = DedupIds::from_bytes(fields.bytes().ok()?)?;
        fields.record_end(has_feed_dot(record)).ok()?;
        let outline = Self { covered, dot, request, repeated, dedup_ids };
        let is_simple = is_live && (singles, versions, aliases) == (0, 1, 0);
        (is_simple && outline.covers(dot)).then_some(outline)
    }

    fn covers(&self, dot: Dot) -> bool {
        dot.counter <= self.covered.clone().up_to(dot.origin)
    }

    fn succeeds(&self, older: &Self, has_ended: impl Fn(Dot) -> bool) -> Option<Losses> {
        let is_newer = !older.covers(self.dot) && self.covered.clone().includes(&older.covered);
        if older.repeated {
            // A full merge is needed to pin the retried write's id.
            return None;
        }
        let (mut merged, mut dedup_ids) = (older.dedup_ids.clone(), 0);
        if self.dedup_ids.is_empty() && older.covered.clone().all(has_ended) {
            merged = DedupIds::default()
        } else {
            dedup_ids = merged.insert(older.request)
        }
        // A retry of the older write would pass the checks above, but is not a successor.
        let is_dedup_id = older.dedup_ids.contains(self.request) || self.request == older.request;
        (is_newer && !is_dedup_id && merged == self.dedup_ids).then_some(Losses { values: 0, dedup_ids })
    }
}

impl Iterator for Covered<'_> {
    type Item = Dot;

    fn next(&mut self) -> Option<Dot> {
        self.left = self.left.checked_sub(1)?;
        self.fields.dot().ok()
    }
}

impl<'record> Covered<'record> {
    /// The counters of an encoded record, and the fields after them.
    #[inline]
    fn of(record: &'record [u8]) -> Option<(Self, FieldReader<'record>)> {
        let mut fields = FieldReader::new(record.get(BODY_AT..)?);
        fields.record_header().ok()?;
        let left = fields.list().ok()?;
        let covered = Self { left, fields };
        for _ in 0..left {
            fields.dot().ok()?;
        }
        Some((covered, fields))
    }

    fn up_to(mut self, origin: Origin) -> u64 {
        self.find(|own| own.origin == origin).map_or(0, |own| own.counter)
    }

    /// Whether these counters are at least as high as the other list's. Both lists are sorted, so one pass is enough.
    fn includes(mut self, other: &Self) -> bool {
        let mut others = other.clone();
        others.all(|other| self.any(|own| own.origin == other.origin && own.counter >= other.counter))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ConflictRule, Stamp, Value, Version};
    use super::*;
    use crate::limits::DEDUP_IDS_MAX;
    use crate::version::Extras;

    /// The record after a write that replaces everything.
    fn after(record: &Record, origin: u64, counter: u64) -> Record {
        let (origin, mut record) = (Origin(origin), record.clone());
        let request = RequestId::new(u128::from(counter) << 64 | u128::from(origin.0));
        record.replace(&record.context(), request, ConflictRule::Siblings);
        let version = Version {
            dot: Dot { origin, counter },
            aliases: Vec::new(),
            extras: Extras::default(),
            repeated: false,
            request,
            stamp: Stamp::ZERO,
            value: Value::Live { bytes: Bytes::from_static(b"value"), attributes: Some(Box::default()) },
        };
        record.write(version, ConflictRule::Siblings);
        record
    }

    fn succeeds(newer: &Record, older: &Record) -> Option<Losses> {
        let succeeded = Record::succeeds(&newer.encode(), &older.encode(), |_| false);
        succeeded.map(|(_, losses)| losses)
    }

    #[test]
    fn the_merge_fast_path_recognizes_a_direct_successor_but_no_older_record() {
        let mut record = after(&Record::new(), 1, 1);
        for counter in 2..20 {
            let next = after(&record, counter % 3, counter);
            let dedup_ids = usize::from(record.dedup_ids().len() == DEDUP_IDS_MAX);
            let losses = Losses { values: 0, dedup_ids };
            assert_eq!(succeeds(&next, &record), Some(losses), "write {counter}");
            assert_eq!(succeeds(&record, &next), None, "write {counter}");
            assert_eq!(succeeds(&next, &next), None, "write {counter}");
            record = next;
        }
    }

    #[test]
    fn the_merge_fast_path_does_not_apply_to_siblings() {
        let first = after(&Record::new(), 1, 1);
        let (one, other) = (after(&first, 2, 1), after(&first, 3, 1));
        assert_eq!(succeeds(&one, &other), None);
        let mut both = one.clone();
        both.merge(&other, ConflictRule::Siblings);
        assert_eq!(succeeds(&both, &one), None);
        assert_eq!(succeeds(&after(&both, 1, 2), &both), None, "it replaces two");
    }

    #[test]
    fn the_expiry_of_a_register_is_read_without_decoding() {
        let mut record = after(&Record::new(), 1, 1);
        record.versions[0].extras.expires_ms = 7_000;
        assert_eq!(Record::register_expiry(&record.encode()), None, "it is no register");
        record.versions[0].extras.register = Some(Box::new(Bytes::from_static(&[0; 32])));
        assert_eq!(Record::register_expiry(&record.encode()), Some(WallTime(7_000)));
        record.versions[0].value = Value::Tombstone;
        assert_eq!(Record::register_expiry(&record.encode()), None);
    }

    #[test]
    fn a_plain_record_has_one_value_a_short_version_vector_and_no_dedup_id() {
        let is_plain = |record: &Record| Record::is_plain(&record.encode());
        let mut record = after(&Record::new(), 1, 1);
        assert!(is_plain(&record));
        assert!(!is_plain(&after(&record, 1, 2)));
        (100..116).for_each(|origin| record.history.cover(Origin(origin), 1));
        assert!(!is_plain(&record));
        assert!(!is_plain(&Record::new()));
    }
}
