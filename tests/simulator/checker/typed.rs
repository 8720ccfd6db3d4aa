//! The guarantees of DATA_TYPES.md for one key, which is a set of items (`history/typed.rs`).
//!
//! - A read shows each item whose write it has to see, unless a delete or remove may have observed the item, or the
//!   item may have expired.
//! - A read shows no item that no client has written, that has surely expired, or that was observed by a delete or remove
//!   which the read has to see.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel::limits::DEDUP_IDS_MAX;

use super::bucket_ids::{BucketIds, LOOK_LAG};
use super::violation::Violation;
use crate::history::{
    BucketKey, ClockLag, History, NEVER, Sees, Shows, Span, Takes, TypedBucket, TypedRead, TypedWrite, field_of,
};

/// How far the time of a node may be from the true time: `lww.max_offset_ms`, and a round trip.
const CLOCK_ERROR: Duration = Duration::from_millis(600);

pub(super) fn check(history: &History, ids: &BucketIds<'_>) -> Vec<Violation> {
    let keys = history.typed_keys.iter().filter(|key| TypedBucket::of(key) != Some(TypedBucket::Registers));
    let keys = keys.filter_map(|key| Some(TypedKey::new(history, ids, key, TypedBucket::of(key)?)));
    keys.flat_map(|key| key.violations()).collect()
}

struct TypedKey<'a> {
    history: &'a History,
    ids: &'a BucketIds<'a>,
    key: &'a BucketKey,
    bucket: TypedBucket,
    first_reset: Duration,
    /// The writes that may have taken effect, in the order in which they were asked.
    writes: Vec<Written<'a>>,
}

struct Written<'a> {
    write: &'a TypedWrite,
    id: Option<BucketId>,
    /// The time from which the write's item may be deleted, removed or replaced.
    may_be_taken: Duration,
    /// The time from which the item may have expired, and the time from which it has.
    expires: (Duration, Duration),
}

impl<'a> TypedKey<'a> {
    fn new(history: &'a History, ids: &'a BucketIds<'a>, key: &'a BucketKey, bucket: TypedBucket) -> Self {
        let writes = history.typed_writes.iter().filter(|write| write.key == *key && write.span.is_possible());
        let written = |write: &'a TypedWrite| Written {
            write,
            id: ids.of_context(key, &write.context),
            may_be_taken: NEVER,
            expires: own_expiry(write, history.clock_lag),
        };
        let mut own = Self {
            history,
            ids,
            key,
            bucket,
            first_reset: ids.first_reset(bucket),
            writes: writes.map(written).collect(),
        };
        for index in 0..own.writes.len() {
            let takers = own.writes.iter().filter(|taker| own.may_take(taker, &own.writes[index]));
            own.writes[index].may_be_taken = takers.map(|taker| taker.write.span.asked).min().unwrap_or(NEVER);
        }
        match bucket {
            TypedBucket::Sets => own.follow_later_adds(),
            TypedBucket::Counters => own.share_windows(),
            TypedBucket::Maps => {
                own.share_windows();
                own.outlive_outranked_values();
            }
            TypedBucket::Files | TypedBucket::Cache | TypedBucket::Registers => {}
        }
        own
    }

    fn items(&self) -> impl Iterator<Item = (&'a str, &Written<'a>)> {
        self.writes.iter().filter_map(|item| Some((item.write.adds.as_deref()?, item)))
    }

    /// An element expires as its last add says.
    fn follow_later_adds(&mut self) {
        for index in 0..self.writes.len() {
            let add = self.writes[index].write;
            let later = self.writes.iter().map(|other| other.write);
            let later = later.filter(|other| other.adds == add.adds && other.span.acknowledged() >= add.span.asked);
            self.writes[index].expires.0 =
                later.map(|later| own_expiry(later, self.history.clock_lag).0).min().unwrap_or(NEVER);
        }
    }

    /// A value of a map lives as long as the values that it can't replace, because either write was retried.
    fn outlive_outranked_values(&mut self) {
        // A value can pass on the expiry that it has got from a third value.
        for _ in 0..2 {
            for index in 0..self.writes.len() {
                let value = self.writes[index].write;
                let is_outranked = |other: &&Written<'_>| {
                    value.takes == Takes::OtherValues
                        && is_same_field(value, other.write)
                        && (value.is_retried || other.write.is_retried)
                        && other.write.span.asked <= value.span.acknowledged()
                };
                let latest = self.writes.iter().filter(is_outranked).map(|other| other.expires.1).max();
                self.writes[index].expires.1 = self.writes[index].expires.1.max(latest.unwrap_or_default());
            }
        }
    }

    fn is_increment(&self, write: &TypedWrite) -> bool {
        write.adds.as_ref().is_some_and(|item| self.bucket == TypedBucket::Counters || item.contains('#'))
    }

    /// A counter expires as a whole, one time to live after its first increment.
    fn share_windows(&mut self) {
        let mut may_be_first: Vec<bool> = self.writes.iter().map(|own| self.is_increment(own.write)).collect();
        for index in 0..self.writes.len() {
            let (increment, id) = (self.writes[index].write, self.writes[index].id);
            if !self.is_increment(increment) {
                continue;
            }
            let is_found = |earlier: &Written<'_>| {
                let sees = self.sees(increment.span, increment.is_strict && increment.is_informed);
                is_same_field(earlier.write, increment) && self.is_due(earlier, increment.span, sees, id)
            };
            may_be_first[index] &= !(id.is_some() && self.writes[..index].iter().any(is_found));
            let lag = self.history.clock_lag.during(increment.span.asked, increment.span.acknowledged());
            let firsts = self.writes.iter().zip(&may_be_first).filter(|(first, may_be)| {
                let is_open =
                    own_expiry(first.write, self.history.clock_lag).1.saturating_add(lag) >= increment.span.asked;
                **may_be
                    && is_same_field(first.write, increment)
                    && first.write.span.asked <= increment.span.acknowledged()
                    && is_open
            });
            let windows = firsts.map(|(first, _)| own_expiry(first.write, self.history.clock_lag));
            let window = windows.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
            self.writes[index].expires = window.unwrap_or(own_expiry(increment, self.history.clock_lag));
        }
    }

    /// Whether the read before a write to a map has surely found another write.
    fn has_seen(&self, reader: &Written<'_>, earlier: &Written<'_>) -> bool {
        let TypedWrite { span, is_strict, is_informed, .. } = *reader.write;
        must_see(span, self.sees(span, is_strict && is_informed), earlier.write)
            && self.is_same(earlier.id, reader.id, span)
    }

    fn may_take(&self, taking: &Written<'_>, taken: &Written<'_>) -> bool {
        let (taker, item) = (taking.write, taken.write);
        let is_later = taker.span.acknowledged().saturating_add(2 * CLOCK_ERROR) >= item.span.asked;
        let Some(name) = &item.adds else {
            return false;
        };
        let reads_until = if taker.is_over_http { taker.span.acknowledged() } else { taker.span.ended };
        match &taker.takes {
            Takes::Nothing => false,
            Takes::All => !std::ptr::eq(taker, item) && item.span.asked <= reads_until,
            Takes::Element(element) => element == name && item.span.asked <= reads_until,
            Takes::Read(read) => {
                let read = &self.history.typed_reads[*read];
                item.span.asked <= read.span.ended && has(read, name)
            }
            Takes::Older => is_later && taker.adds != item.adds,
            Takes::Field(field) => {
                field == field_of(name) && taker.request != item.request && item.span.asked <= reads_until
            }
            Takes::OtherValues => {
                is_same_field(taker, item) && taker.adds != item.adds && is_later && !self.has_seen(taken, taking)
            }
        }
    }

    fn surely_takes(&self, taker: &Written<'_>, name: &str, item: &Written<'_>) -> bool {
        let follows = |span: Span, sees| must_see(span, sees, item.write) && self.is_same(item.id, taker.id, span);
        match &taker.write.takes {
            Takes::Nothing | Takes::Older => false,
            Takes::All => follows(taker.write.span, self.sees(taker.write.span, taker.write.is_strict)),
            Takes::Element(element) => {
                let span = taker.write.span;
                element == name && follows(span, self.sees(span, taker.write.is_strict))
            }
            Takes::Field(field) => {
                let span = taker.write.span;
                field == field_of(name) && follows(span, self.sees(span, taker.write.is_strict))
            }
            // A retry only outranks the value, which returns if a removal has observed nothing but the retry.
            Takes::OtherValues => {
                let is_removal = |other: &Written<'_>| other.write.adds.is_none() && self.may_take(other, taker);
                let stays = !taker.write.is_retried || !self.writes.iter().any(is_removal);
                is_same_field(taker.write, item.write) && self.has_seen(taker, item) && stays
            }
            Takes::Read(read) => {
                let read = &self.history.typed_reads[*read];
                let is_unique = self.bucket != TypedBucket::Sets;
                has(read, name) && (is_unique || follows(read.span, self.sees_of(read)))
            }
        }
    }

    /// The README: on a busy key, a retry may bring a replaced value back.
    fn may_return(&self, item: &Written<'_>, read: &TypedRead) -> bool {
        let since = item.write.span.asked..read.span.ended;
        let later = self.writes.iter().filter(|other| since.contains(&other.write.span.asked));
        item.write.is_retried && !self.is_increment(item.write) && later.count() > DEDUP_IDS_MAX
    }

    /// Whether an item and an operation surely belong to the same id of the bucket.
    fn is_same(&self, item: Option<BucketId>, id: Option<BucketId>, span: Span) -> bool {
        span.ended < self.first_reset || id.is_some() && id == item
    }

    /// Quorums need not overlap while an owner runs on an old copy of its store without knowing it.
    fn sees(&self, span: Span, is_strict: bool) -> Sees {
        let mut damages = self.history.damages.iter();
        let is_damaged = damages.any(|damage| damage.key == *self.key && damage.meets(span.asked, span.ended));
        if is_strict && !is_damaged { Sees::StrictWrites } else { Sees::Nothing }
    }

    fn sees_of(&self, read: &TypedRead) -> Sees {
        match read.sees {
            Sees::StrictWrites => self.sees(read.span, true),
            sees => sees,
        }
    }

    /// Whether an operation has to find an item.
    fn is_due(&self, item: &Written<'_>, span: Span, sees: Sees, id: Option<BucketId>) -> bool {
        let stays = item.may_be_taken.min(item.expires.0) > span.ended;
        stays && must_see(span, sees, item.write) && self.is_same(item.id, id, span)
    }

    fn violations(&self) -> Vec<Violation> {
        let reads = self.history.typed_reads.iter().filter(|read| read.key == *self.key);
        let mut violations = Vec::new();
        for read in reads.filter(|read| !self.history.may_be_lost(read.span)) {
            let id = match read.sees {
                Sees::Everything => self.ids.last(self.bucket.name()),
                _ => self.ids.of_context(self.key, &read.context),
            };
            violations.extend(self.missed(read, id));
            match &read.shows {
                Shows::Items(names) | Shows::Field(_, names) => {
                    violations.extend(names.iter().filter_map(|name| self.wrongly_shown(read, id, Some(name))));
                }
                Shows::Something => violations.extend(self.wrongly_shown(read, id, None)),
                Shows::One(name, true) => violations.extend(self.wrongly_shown(read, id, Some(name))),
                Shows::AtMost(_) | Shows::One(_, false) => {}
            }
        }
        violations
    }

    fn missed(&self, read: &TypedRead, id: Option<BucketId>) -> Vec<Violation> {
        let is_missing = |name: &&str| match &read.shows {
            Shows::Items(shown) | Shows::AtMost(shown) => !shown.iter().any(|shown| shown == name),
            Shows::Field(field, shown) => field == field_of(name) && !shown.iter().any(|shown| shown == name),
            Shows::One(asked, is_there) => asked == name && !is_there,
            Shows::Something => false,
        };
        let sees = self.sees_of(read);
        let due = self.items().filter(|(_, item)| self.is_due(item, read.span, sees, id));
        let missed: BTreeSet<&str> = due.map(|(name, _)| name).filter(is_missing).collect();
        let violation = |name: &str| {
            let (key, value) = (self.key.clone(), name.to_owned());
            match sees {
                Sees::Everything => Violation::Lost { key, value },
                _ => Violation::Missed { key, value, at: read.span.ended, own: false },
            }
        };
        missed.into_iter().map(violation).collect()
    }

    /// Checks that a write explains why a read shows an item: the item with this name, or any.
    fn wrongly_shown(&self, read: &TypedRead, id: Option<BucketId>, name: Option<&str>) -> Option<Violation> {
        let (key, value, at) = (self.key.clone(), name.unwrap_or("a value").to_owned(), read.span.ended);
        let written =
            self.items().filter(|(own, item)| name.is_none_or(|name| name == *own) && item.write.span.asked <= at);
        let mut items: Vec<_> = written.collect();
        if items.is_empty() {
            return Some(Violation::Invented { key, value, at });
        }
        let lag = self.history.clock_lag.during(read.span.asked, at);
        items.retain(|(_, item)| item.expires.1.saturating_add(lag) >= read.span.asked || self.may_return(item, read));
        if items.is_empty() {
            return Some(Violation::Expired { key, value, at });
        }
        let sees = self.sees_of(read);
        let is_gone = |(name, item): &(&str, &Written<'_>)| {
            let mut takers = self.writes.iter().filter(|taker| must_see(read.span, sees, taker.write));
            let is_comparable =
                self.is_same(item.id, id, read.span) || self.bucket != TypedBucket::Sets && id.is_some();
            self.is_truncated(item, id)
                || is_comparable
                    && takers.any(|taker| self.surely_takes(taker, name, item))
                    && !self.may_return(item, read)
        };
        items.iter().all(is_gone).then_some(Violation::Reappeared { key, value, at, own: false })
    }

    /// Whether the item was acknowledged before its id was retired, and `id` is a later one.
    fn is_truncated(&self, item: &Written<'_>, id: Option<BucketId>) -> bool {
        item.id.zip(id).is_some_and(|(own, id)| {
            let retired_at = self.ids.retired_at(own);
            item.write.span.ended.saturating_add(LOOK_LAG) < retired_at && retired_at < self.ids.retired_at(id)
        })
    }
}

fn own_expiry(write: &TypedWrite, lag: ClockLag) -> (Duration, Duration) {
    let (shortest, longest) = write.ttl;
    let error = CLOCK_ERROR + lag.during(write.span.asked, write.span.acknowledged());
    let earliest = write.span.asked.saturating_add(shortest).saturating_sub(error);
    (earliest, write.span.acknowledged().saturating_add(longest).saturating_add(CLOCK_ERROR))
}

fn must_see(span: Span, sees: Sees, write: &TypedWrite) -> bool {
    let overlaps = sees == Sees::Everything || sees == Sees::StrictWrites && write.is_strict;
    overlaps && write.span.acknowledged() < span.asked
}

/// Whether both writes add an item, and to the same field if the key is a map.
fn is_same_field(one: &TypedWrite, other: &TypedWrite) -> bool {
    one.adds.as_deref().zip(other.adds.as_deref()).is_some_and(|(one, other)| field_of(one) == field_of(other))
}

fn has(read: &TypedRead, name: &str) -> bool {
    matches!(&read.shows, Shows::Items(names) if names.iter().any(|own| own == name))
}
