//! Applies a client's write to the record of the coordinator's own replica (rule 3).

use std::borrow::Cow;

use super::command::ClientWrite;
use super::merge::Processed;
use super::pruning::Last;
use super::shown_siblings::{ShownSiblings, obsolete_of};
use crate::bucket::ValueType;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{ANSWER_VALUES_LEN_MAX, RECORD_LEN_MAX};
use crate::message::client::RequestError;
use crate::version::{
    ConflictRule, Context, ContextSecret, DedupIds, Dot, EndedWrites, Extras, History, Record, RequestId, Stamp, Value,
    Version,
};

pub(super) struct Written {
    pub(super) record: Record,
    pub(super) dot: Option<Dot>,
    /// Stamp of a last-writer-wins version.
    pub(super) stamp: Stamp,
    pub(super) context: Context,
    /// The number of dedup ids evicted by newer ids.
    pub(super) dedup_ids_dropped: usize,
}

impl Written {
    pub(super) fn unchanged(record: Record) -> Self {
        Self { record, dot: None, stamp: Stamp::ZERO, context: Context::default(), dedup_ids_dropped: 0 }
    }

    /// Takes the record of the next write of the same request, and extends the context by that write.
    pub(super) fn follow(&mut self, next: Self) {
        self.context.history.join(&next.context.history);
        self.context.dedup_ids.join(&next.context.dedup_ids);
        (self.record, self.dot) = (next.record, next.dot.or(self.dot));
    }

    /// Removes the dedup ids of ended writes from the record, and from the context, which would reintroduce the ids.
    pub(super) fn remove_dedup_ids(&mut self, ended: &EndedWrites) {
        self.record.remove_dedup_ids(ended);
        self.context.dedup_ids.remove(ended);
    }
}

/// What the replica knows about an earlier attempt of the same write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Earlier {
    /// The dot and stamp of the earlier attempt are known.
    Known(Dot, Stamp),
    /// The value of the earlier attempt was replaced or deleted, and only the request id is known.
    Replaced,
}

/// Handles the retry of a write without minting a dot. Returns the record with the write's version marked as repeated,
/// and a context that covers the earlier attempts of the write.
pub(super) fn repeat(mut record: Record, write: &ClientWrite, earlier: Earlier) -> Written {
    if write.repeated {
        record.mark_repeated(write.request);
    }
    let mut seen = write.context.clone();
    let (dot, stamp) = match earlier {
        Earlier::Known(dot, stamp) => (Some(dot), stamp),
        // The dot of the earlier attempt is unknown, but must be among the record's obsolete dots.
        Earlier::Replaced => {
            let obsolete = obsolete_of(record.history(), record.versions());
            seen.history.join(&obsolete);
            // The obsolete dots may include a delete but not the value that was deleted. In that case only a dedup id
            // identifies the deleted value.
            seen.dedup_ids.join(record.dedup_ids());
            (None, Stamp::ZERO)
        }
    };
    let context = answered_context(&record, seen, write, dot, stamp);
    Written { record, dot, stamp, context, dedup_ids_dropped: 0 }
}

/// Applies a write. `mint` is called at most once, and only if the write is accepted.
pub(super) fn apply(
    mut existing: Record,
    write: &ClientWrite,
    rule: ConflictRule,
    mint: impl FnOnce() -> Dot,
) -> Result<Written, OverLimit> {
    let stamp = match rule {
        ConflictRule::Lww => stamp_of(write, existing.stamp()),
        ConflictRule::Siblings | ConflictRule::Linearizable => Stamp::ZERO,
    };
    check_limits(&mut existing, write, rule)?;
    let mut record = existing;
    let losses = record.replace(&write.context, write.request, rule);
    let (dot, mut seen) = (mint(), write.context.clone());
    close_gap(&mut seen.history, &record, dot);
    add_version(&mut record, write, rule, dot, stamp);
    let context = answered_context(&record, seen, write, Some(dot), stamp);
    Ok(Written { record, dot: Some(dot), stamp, context, dedup_ids_dropped: losses.dedup_ids })
}

/// The refusal of a put after which the record would exceed its limit of siblings or bytes.
pub(super) struct OverLimit {
    /// The record before the write.
    existing: Box<Record>,
    /// The size that the record would have after the write.
    size: Size,
}

impl OverLimit {
    /// The error for the client, with the siblings to resolve.
    pub(super) fn answer(self, write: &ClientWrite, seal: impl Fn(&Context) -> bytes::Bytes) -> RequestError {
        let shown = ShownSiblings::of(&self.existing, ANSWER_VALUES_LEN_MAX);
        RequestError::TooManySiblings {
            siblings: self.size.siblings as u64,
            siblings_max: u64::from(write.siblings_max),
            bytes: self.size.bytes as u64,
            bytes_max: RECORD_LEN_MAX as u64,
            values: shown.values,
            context: seal(&shown.context),
        }
    }
}

/// Checks the limits of the record after a put, including the new value. Deletes and last-writer-wins puts need no
/// check: a delete only removes values, and last-writer-wins keeps a single value.
fn check_limits(existing: &mut Record, write: &ClientWrite, rule: ConflictRule) -> Result<(), OverLimit> {
    if rule == ConflictRule::Lww || write.value.is_none() {
        return Ok(());
    }
    // Fast path: nearly every record is within the limits even if the write replaces no value.
    if size_with(existing, write).is_allowed(write) {
        return Ok(());
    }
    // The job `gc` may be behind, or paused.
    existing.expire(write.time, rule);
    let mut record = existing.clone();
    record.replace(&write.context, write.request, rule);
    let size = size_with(&record, write);
    if size.is_allowed(write) {
        return Ok(());
    }
    let existing = Box::new(existing.clone());
    Err(OverLimit { existing, size })
}

struct Size {
    siblings: usize,
    bytes: usize,
}

impl Size {
    fn is_allowed(&self, write: &ClientWrite) -> bool {
        self.siblings <= write.siblings_max as usize && self.bytes <= RECORD_LEN_MAX
    }
}

fn size_with(record: &Record, write: &ClientWrite) -> Size {
    let value = write.value.as_ref();
    let added = value
        .map_or(0, |(value, attributes)| value.len() + attributes.as_ref().map_or(0, |attributes| attributes.len()));
    Size { siblings: record.siblings() + 1, bytes: record.values_len() + added }
}

fn add_version(record: &mut Record, write: &ClientWrite, rule: ConflictRule, dot: Dot, stamp: Stamp) {
    let value = match &write.value {
        Some((bytes, attributes)) => Value::Live { bytes: bytes.clone(), attributes: attributes.clone() },
        // Only a last-writer-wins delete needs a tombstone version; other buckets record a delete in the history alone.
        None if rule == ConflictRule::Lww => Value::Tombstone,
        None => {
            // The caller's next attempt of a remove comes with a newer context.
            if write.repeated && write.deletes_from(ValueType::Set) {
                record.pin_dedup_id(write.request, dot);
            }
            return record.see(dot);
        }
    };
    let request = if failpoints::is_planted(PlantedBug::IgnoreRequestId) {
        RequestId::new(u128::from(dot.origin.0) << 64 | u128::from(dot.counter))
    } else {
        write.request
    };
    let version = Version {
        dot,
        aliases: Vec::new(),
        extras: Extras { expires_ms: write.terms.as_ref().map_or(0, |terms| terms.expires_ms), ..Extras::default() },
        repeated: write.repeated,
        request,
        stamp,
        value,
    };
    record.write(version, rule);
}

/// The client's context after its write. If the record has no other version, the context covers the record's whole
/// history, since the contexts of earlier writes have covered every dot in that history.
fn answered_context(record: &Record, seen: Context, write: &ClientWrite, dot: Option<Dot>, stamp: Stamp) -> Context {
    // Don't use the record's stamp: it may belong to a newer value that the client has not seen.
    let stamp = seen.stamp.max(stamp);
    let own = record.written_by(write.request);
    let (mut history, mut dedup_ids) = (seen.history, seen.dedup_ids);
    if record.versions().len() == usize::from(own.is_some()) {
        history.join(record.history());
        dedup_ids.join(record.dedup_ids());
    } else {
        own.into_iter().flat_map(Version::dots).chain(dot).for_each(|dot| history.insert(dot));
    }
    // A delete is never marked as repeated: it has no version that a retry could bring back.
    let repeated = write.repeated && write.value.is_some();
    if repeated || own.is_some_and(|own| own.repeated) {
        dedup_ids.insert(write.request);
        if let Some(dot) = own.map(|own| own.dot).or(dot) {
            dedup_ids.pin(write.request, dot);
        }
    }
    Context { history, stamp, dedup_ids, observed: None }
}

/// Extends `seen` to all counters up to a new dot, if the client has seen the origin's earlier dots on this key; the
/// gaps belong to other keys. Closing the gaps keeps contexts from growing for clients that write without reading.
///
/// The context never covers the dot of another client's write, even an obsolete write. A replica that missed that write
/// would learn the dot from the context, and its stale value would seem to include the write.
fn close_gap(seen: &mut History, record: &Record, Dot { origin, counter }: Dot) {
    let has_seen_all = record.history().up_to(origin) <= seen.up_to(origin);
    if has_seen_all {
        seen.cover(origin, counter);
    }
}

/// Returns a function that signs the contexts in refusals of writes.
pub(super) fn seal_with<'secret>(
    secret: &'secret ContextSecret,
    key: &'secret crate::store::StoredKey,
) -> impl Fn(&Context) -> bytes::Bytes + 'secret {
    move |context| context.seal(secret, key.bucket(), &key.key())
}

/// The stamp of a write. A put's stamp exceeds every stamp that its context covers. A delete with a context gets the
/// context's stamp, so that the delete removes the covered values and nothing newer.
///
/// The record's stamp is ignored if the client has issued a stamp: a delayed write must lose to later writes.
pub(super) fn stamp_of(write: &ClientWrite, existing: Stamp) -> Stamp {
    let seen = write.context.stamp;
    // A conditional delete that has won must also outrank a racing put whose outcome is unknown.
    if write.deletes_what_it_saw()
        && write.promised().is_none()
        && !failpoints::is_planted(PlantedBug::StampADeleteLikeAPut)
    {
        return seen;
    }
    if failpoints::is_planted(PlantedBug::IgnoreContextStamp) {
        return Stamp::next(write.now, Stamp::ZERO);
    }
    match write.issued {
        Some(issued) => issued.stamp.max(Stamp(seen.0.saturating_add(1))),
        None => Stamp::next(write.now, seen.max(existing)),
    }
}

/// Whether the client has restamped an outranked write since the write's attempt with the stamp `earlier`.
pub(super) fn is_restamped(write: &ClientWrite, earlier: Stamp) -> bool {
    write.issued.is_some_and(|issued| issued.is_final) && stamp_of(write, Stamp::ZERO) > earlier
}

/// The stamp of the record's winning version; `None` if the winner is this write, or a delete of this write's value.
pub(super) fn outranking(record: &Record, own: Stamp, is_own: impl Fn(RequestId) -> bool) -> Option<Stamp> {
    let winner = record.versions().first()?;
    let deletes_it = winner.value == Value::Tombstone && winner.stamp == own;
    (!is_own(winner.request) && !deletes_it).then_some(winner.stamp)
}

/// Returns the write without those context counters that were pruned from the record; with them, the context's dedup
/// ids would count as newer than the record's. If all counters were pruned, drops the context's dedup ids (long
/// obsolete) instead, because an empty context would turn the write into a blind write.
pub(super) fn without_pruned_counters<'a>(
    write: &'a ClientWrite,
    existing: &Record,
    ours: &Processed<'_>,
) -> Cow<'a, ClientWrite> {
    let counters = write.context.history.covered();
    let taken = counters.filter(|&(origin, counter)| {
        let dot = Dot { origin, counter };
        ours.has_taken(existing, dot)
    });
    let taken: Last = taken.collect();
    if taken.is_empty() {
        return Cow::Borrowed(write);
    }
    let mut write = write.clone();
    if taken.len() == write.context.history.len() {
        write.context.dedup_ids = DedupIds::default()
    } else {
        write.context.history.forget(&taken)
    }
    Cow::Owned(write)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::time::WallTime;
    use crate::version::{Attributes, Origin};

    fn put(request: u128, now: u64, context: Context) -> ClientWrite {
        ClientWrite {
            issued: None,
            request: RequestId::new(request),
            repeated: false,
            context,
            value: Some((Bytes::from_static(b"value"), None)),
            siblings_max: 100,
            now: WallTime(now),
            terms: None,
            time: WallTime::UNKNOWN,
        }
    }

    fn applied(existing: Record, write: &ClientWrite, dot: Dot) -> Written {
        let written = apply(existing, write, ConflictRule::Lww, || dot);
        written.unwrap_or_else(|_| panic!("the write is accepted"))
    }

    #[test]
    fn attributes_count_against_the_limit_of_a_record() {
        let dot = Dot { origin: Origin(1), counter: 1 };
        let full = Bytes::from(vec![0; RECORD_LEN_MAX]);
        let content_type = "t".to_owned();
        let attributes = Attributes { content_type, ..Attributes::default() };
        for (attributes, taken) in [(None, true), (Some(Box::new(attributes)), false)] {
            let value = Some((full.clone(), attributes));
            let write = ClientWrite { value, ..put(1, 100, Context::default()) };
            let written = apply(Record::new(), &write, ConflictRule::Siblings, || dot);
            assert_eq!(written.is_ok(), taken);
        }
    }

    #[test]
    fn expired_siblings_neither_refuse_a_put_nor_appear_in_its_refusal() {
        let at = |request, time, expires_ms| ClientWrite {
            siblings_max: 2,
            time: WallTime(time),
            terms: Some(Box::new(super::super::Terms { expires_ms, ..Default::default() })),
            ..put(request, time, Context::default())
        };
        let short = beside_siblings(Record::new(), &at(1, 10, 50), dot(1)).record;
        let full = beside_siblings(short, &at(2, 10, 0), dot(2)).record;
        assert!(apply(full.clone(), &at(3, 49, 0), ConflictRule::Siblings, || dot(3)).is_err());
        assert_eq!(beside_siblings(full.clone(), &at(3, 50, 0), dot(3)).record.siblings(), 2);
        let one_too_many = ClientWrite { siblings_max: 1, ..at(3, 50, 0) };
        let refusal = apply(full, &one_too_many, ConflictRule::Siblings, || dot(3));
        assert!(matches!(refusal, Err(OverLimit { existing, .. }) if existing.siblings() == 1));
    }

    fn dot(counter: u64) -> Dot {
        Dot { origin: Origin(1), counter }
    }

    fn delete(request: u128, context: Context) -> ClientWrite {
        ClientWrite { value: None, ..put(request, 200, context) }
    }

    /// Otherwise the client's next write could be stamped below a version that it covers.
    #[test]
    fn the_reply_to_a_retry_has_the_stamp_of_the_first_attempt_even_if_that_has_lost() {
        let first = put(1, 100, Context::default());
        let written = applied(Record::new(), &first, dot(1));
        let next = applied(written.record, &put(2, 101, Context::default()), dot(2));
        let earlier = Earlier::Known(dot(1), written.stamp);
        let repeated = repeat(next.record, &first, earlier);
        assert!(repeated.context.history.contains(dot(1)));
        assert_eq!(repeated.context.stamp, written.stamp);
    }

    #[test]
    fn a_last_writer_wins_delete_removes_the_covered_values_and_nothing_newer() {
        let old = applied(Record::new(), &put(1, 100, Context::default()), dot(1));
        let new = applied(old.record.clone(), &put(2, 101, Context::default()), dot(2));
        let late = applied(new.record, &delete(3, old.context.clone()), dot(3));
        assert_eq!(late.record.siblings(), 1, "the newer value stays");
        let in_time = applied(old.record, &delete(3, old.context), dot(3));
        assert_eq!(in_time.record.siblings(), 0);
    }

    #[test]
    fn a_last_writer_wins_delete_without_a_context_removes_every_existing_value() {
        let value = applied(Record::new(), &put(1, 900, Context::default()), dot(1));
        let deleted = applied(value.record, &delete(2, Context::default()), dot(2));
        assert_eq!(deleted.record.siblings(), 0);
    }

    #[test]
    fn a_delete_gets_a_dot_that_the_context_of_its_reply_covers() {
        let value = beside_siblings(Record::new(), &put(1, 0, Context::default()), dot(1));
        let deleted = beside_siblings(value.record, &delete(2, value.context), dot(2));
        assert_eq!(deleted.dot, Some(dot(2)));
        assert!(deleted.context.history.contains(dot(2)));
        assert_eq!(deleted.record.siblings(), 0);
        assert!(deleted.record.dedup_ids().contains(RequestId::new(1)));
    }

    /// A record with a value of another origin, which no writer of these tests has seen.
    fn with_an_unseen_value() -> Record {
        let elsewhere = Dot { origin: Origin(2), counter: 1 };
        beside_siblings(Record::new(), &put(100, 0, Context::default()), elsewhere).record
    }

    fn beside_siblings(record: Record, write: &ClientWrite, dot: Dot) -> Written {
        let written = apply(record, write, ConflictRule::Siblings, || dot);
        written.unwrap_or_else(|_| panic!("the write is accepted"))
    }

    #[test]
    fn the_context_of_a_client_that_writes_without_reading_does_not_grow() {
        let (mut record, mut context) = (with_an_unseen_value(), Context::default());
        for request in 1..10 {
            let write = put(request.into(), 0, context);
            Written { record, context, .. } = beside_siblings(record, &write, dot(request * 5));
        }
        assert_eq!(context.history.len(), 1);
        assert_eq!(record.siblings(), 2);
    }

    #[test]
    fn the_context_of_a_put_leaves_out_the_delete_of_another_client() {
        let other = delete(1, Context::default());
        let deleted = beside_siblings(with_an_unseen_value(), &other, dot(5));
        let written = beside_siblings(deleted.record, &put(2, 0, Context::default()), dot(9));
        assert!(written.context.history.contains(dot(9)));
        assert!(!written.context.history.contains(dot(5)));
    }

    #[test]
    fn a_late_retry_returns_a_context_that_covers_a_delete_and_the_deleted_value() {
        let blind = |request| put(request, 0, Context::default());
        let bread = beside_siblings(Record::new(), &blind(1), dot(1));
        let milk = beside_siblings(bread.record, &blind(2), dot(2));
        let elsewhere = Dot { origin: Origin(2), counter: 1 };
        let deleted = beside_siblings(milk.record.clone(), &delete(3, milk.context), elsewhere);
        let retried = repeat(deleted.record, &blind(4), Earlier::Replaced);
        let missed = beside_siblings(milk.record, &put(5, 0, retried.context), dot(3)).record;
        assert!(missed.history().contains(elsewhere));
        assert!(missed.dots().all(|live| live != dot(2)));
    }
}
