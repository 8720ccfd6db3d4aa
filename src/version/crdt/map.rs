//! A map of last-writer-wins values and counters, without nesting (Brown et al., "Riak DT Map: A Composable, Convergent
//! Replicated Dictionary", PaPEC 2014).
//!
//! Each version of the record belongs to one field. A value is stored like an element of a set, and a counter has the
//! versions of a counter. So a removal takes exactly the values and increments that its client has observed.
//!
//! ```text
//!   version    type u8 | length of the name u8 | name | a value: stamp u64 | bytes; a counter: `Shares`
//!   observed   length u32 | dedup ids | (type u8 | length of the name u8 | name | length u32 | `Shares`)*
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes};

use super::counter::{self, FoldedSince, Increment, Owner};
use super::set;
use crate::bucket::ValueType;
use crate::failpoints::{self, PlantedBug};
use crate::limits::RECORD_LEN_MAX;
use crate::map::FieldType;
use crate::message::client::{RequestError, Sibling};
use crate::time::WallTime;
use crate::version::{
    Attributes, ConflictRule, Context, ContextError, DedupIds, Dot, Extras, History, Issued, Record, RequestId, Stamp,
    Value, Version, write_id,
};

/// The name and the type of a field. Concurrent updates can give one name both types: these are two fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Field<'a> {
    name: &'a [u8],
    field_type: FieldType,
}

impl<'a> Field<'a> {
    /// Splits stored bytes into a field and the rest.
    fn parse(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let [field_type, len, rest @ ..] = bytes else {
            return None;
        };
        let field_type = *FieldType::ALL.get(usize::from(*field_type))?;
        let (name, rest) = rest.split_at_checked(usize::from(*len))?;
        Some((Self { name, field_type }, rest))
    }

    fn of(version: &'a Version) -> Option<Self> {
        Some(Self::parse(version.contents())?.0)
    }

    fn prefix(self) -> Vec<u8> {
        [&[self.field_type as u8, self.name.len() as u8], self.name].concat()
    }

    /// The versions of this field without their prefix, for reading.
    fn part_of<'v>(self, versions: impl IntoIterator<Item = &'v Version>) -> Record {
        let own = versions.into_iter().filter(|version| Field::of(version) == Some(self));
        let without_prefix = |bytes: &Bytes| bytes.slice(2 + self.name.len()..);
        Record::of_versions(own.map(|version| version.clone().with_contents(without_prefix)).collect())
    }

    fn sibling(self, (value, expires_ms): (Bytes, u64), content_type: &str) -> Sibling {
        let mut attributes = self.field_type.attributes(&String::from_utf8_lossy(self.name));
        content_type.clone_into(&mut attributes.content_type);
        Sibling { value, attributes: Some(Box::new(attributes)), expires_ms: Some(expires_ms).filter(|at| *at > 0) }
    }
}

/// What an update does to one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldChange {
    /// A value and its media type, which may be empty.
    Set(Bytes, String),
    Increment(i64),
}

/// One attempt of a client's write to a map.
#[derive(Clone, Copy, Debug)]
pub struct Update<'a> {
    /// The context of the versions to remove, from a get; the default context removes nothing.
    pub removed: &'a Context,
    /// The changes that follow the removal. The names are distinct, and have at most 255 bytes.
    pub changes: &'a [(String, FieldChange)],
    pub request: RequestId,
    /// Whether an earlier attempt may have been applied.
    pub repeated: bool,
    pub issued: Option<Issued>,
    /// The coordinator's clock, which stamps a write without `issued`.
    pub wall: WallTime,
    /// The cluster time, by which versions have expired.
    pub now: WallTime,
    /// The expiry of the values, and of new counters; zero for none.
    pub expires_ms: u64,
    /// The result of the read that precedes the write.
    pub found: &'a Record,
    pub fields_max: usize,
}

/// The fields with their values in the order of their names, as a get returns them.
pub fn fields(record: &Record, now: WallTime) -> Vec<Sibling> {
    let mut fields = Vec::new();
    for (field, part) in parts(record.versions().iter()) {
        fields.extend(match field.field_type {
            FieldType::Value => last_value(field, part.visible(now)),
            FieldType::Counter => {
                let total = counter::total(&part, now).map(|total| total.to_string().into());
                total.zip(counter::expiry(&part, now)).map(|total| field.sibling(total, ""))
            }
        });
    }
    fields
}

/// What precedes the contents of a field in its version. `name` has at most 255 bytes, and only a value has the `stamp`.
pub fn stored_prefix(field_type: FieldType, name: &str, stamp: Stamp) -> Vec<u8> {
    let mut prefix = Field { name: name.as_bytes(), field_type }.prefix();
    if field_type == FieldType::Value {
        prefix.put_u64(stamp.0);
    }
    prefix
}

/// The total of a counter by two records; `None` if it has no increments.
pub fn total(name: &str, records: [&Record; 2], now: WallTime) -> Option<i128> {
    let field = Field { name: name.as_bytes(), field_type: FieldType::Counter };
    counter::total(&field.part_of(known(field.name, records).versions()), now)
}

/// What a reader of the whole map has observed of its counters, for its context.
pub fn observed(record: &Record) -> Bytes {
    observed_of(&DedupIds::default(), record.versions().iter())
}

/// The context of a read of some fields.
pub fn context_of(names: &[Bytes], record: &Record) -> Context {
    let names = BTreeSet::from_iter(names.iter().map(|name| &name[..]));
    let is_named = |version: &Version| Field::of(version).is_some_and(|field| names.contains(field.name));
    // The record's dedup ids stay out of those of the context. They would drop the replaced versions of other fields
    // at an owner that lacks the newer versions.
    let observed = observed_of(record.dedup_ids(), record.versions().iter().filter(|version| is_named(version)));
    Context { observed: Some(observed), ..set::covering(DedupIds::default(), record, is_named) }
}

/// Whether the read of a removal has found an earlier attempt of the removal, which this owner may have missed.
pub fn has_observed_request(context: &Context, request: RequestId) -> bool {
    let ids = context.observed.as_deref().and_then(split_sized).and_then(|(ids, _)| DedupIds::from_bytes(ids));
    ids.is_some_and(|ids| ids.contains(request))
}

/// Splits bytes after the part whose length is in the first four.
fn split_sized(mut bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let len = bytes.try_get_u32().ok()?;
    bytes.split_at_checked(len as usize)
}

fn observed_of<'a>(dedup_ids: &DedupIds, versions: impl Iterator<Item = &'a Version>) -> Bytes {
    let mut bytes = (dedup_ids.encoded_len() as u32).to_be_bytes().to_vec();
    bytes.extend(dedup_ids.to_bytes());
    for (field, part) in parts(versions.filter(|version| is_of_type(version, FieldType::Counter))) {
        let shares = counter::observed(&part);
        bytes.extend(field.prefix());
        bytes.put_u32(shares.len() as u32);
        bytes.extend(shares);
    }
    bytes.into()
}

/// The counters of [`observed`], each with the context for the counter alone.
fn observed_counters(context: &Context) -> Result<Vec<(Field<'_>, Context)>, RequestError> {
    // The context of an update has observed nothing.
    let observed = context.observed.as_ref().ok_or(RequestError::ContextRequired)?;
    let (mut counters, (_, mut rest)) = (Vec::new(), split_sized(observed).ok_or(ContextError::Seal)?);
    while !rest.is_empty() {
        let (field, after) = Field::parse(rest).ok_or(ContextError::Seal)?;
        let shares;
        (shares, rest) = split_sized(after).ok_or(ContextError::Seal)?;
        counters.push((field, Context { observed: Some(observed.slice_ref(shares)), ..Context::default() }));
    }
    Ok(counters)
}

impl Update<'_> {
    /// Applies the update, and returns its last dot. After an error the record is unusable, and the dots that `owner`
    /// has minted belong to no write.
    pub fn apply(&self, record: &mut Record, owner: &mut impl Owner) -> Result<Dot, RequestError> {
        let len_before = record.values_len();
        drop_settled_resets(record, owner);
        if self.removes() && !self.has_observed_itself(record) {
            self.remove(record, owner)?;
        }
        let (mut last, mut has_new_field) = (None, false);
        let places = BTreeMap::from_iter(self.changes.iter().map(|(name, _)| name.as_bytes()).zip(0..));
        let change_of = |version: &Version| places.get(Field::of(version)?.name).copied();
        let mut found = vec![Vec::new(); self.changes.len()];
        for version in self.found.versions() {
            if let Some(at) = change_of(version) {
                found[at].push(version.clone());
            }
        }
        // A caller may have used the request id for another field, which then counts as an earlier attempt.
        let group_of = |version: &Version| {
            if self.is_one_version() && version.request == self.request { Some(0) } else { change_of(version) }
        };
        record.change_groups(self.changes.len(), group_of, |at, record| {
            let (name, change) = &self.changes[at];
            let known = known(name.as_bytes(), [record, &self.found.with_versions(std::mem::take(&mut found[at]))]);
            known.check_time(self.now)?;
            has_new_field |= known.visible(self.now).next().is_none();
            let minted = match change {
                FieldChange::Set(value, content_type) => {
                    self.set(name, (value, content_type), (record, &known), owner)?
                }
                FieldChange::Increment(delta) => Some(self.increment(name, *delta, (record, &known), owner)?),
            };
            last = minted.or(last);
            Ok::<_, RequestError>(())
        })?;
        if !self.changes.is_empty() {
            self.check_room(record, len_before, has_new_field)?;
        }
        let dot = last.unwrap_or_else(|| owner.mint());
        record.see(dot);
        // The caller's next attempt comes with a newer context, and the ids of single fields may be evicted.
        if self.repeated && !self.is_one_version() {
            record.pin_dedup_id(self.request, dot);
        }
        Ok(dot)
    }

    /// The request ids of the values' versions.
    pub fn version_ids(&self) -> impl Iterator<Item = RequestId> {
        let values = self.changes.iter().filter(|(_, change)| matches!(change, FieldChange::Set(..)));
        values.map(|(name, _)| self.id_of(name))
    }

    fn removes(&self) -> bool {
        self.removed.observed.is_some() || !self.removed.is_empty()
    }

    fn is_one_version(&self) -> bool {
        self.changes.len() == 1 && !self.removes()
    }

    fn id_of(&self, name: &str) -> RequestId {
        if self.is_one_version() { self.request } else { write_id::of_element(self.request, name.as_bytes()) }
    }

    /// Whether the read of a late retry has found a value of the first attempt, which the removal must not take.
    fn has_observed_itself(&self, record: &Record) -> bool {
        let mut own = self.version_ids().filter_map(|id| record.written_by(id).or(self.found.written_by(id)));
        own.any(|version| version.dots().any(|dot| self.removed.history.contains(dot)))
    }

    fn remove(&self, record: &mut Record, owner: &mut impl Owner) -> Result<(), RequestError> {
        let has_seen_the_read = record.history().includes(&self.removed.history);
        let counters = observed_counters(self.removed)?;
        let places = BTreeMap::from_iter(counters.iter().map(|(field, _)| *field).zip(0..));
        let group_of = |version: &Version| places.get(&Field::of(version)?).copied();
        record.change_groups(counters.len(), group_of, |at, record| {
            let (field, context) = &counters[at];
            // A counter that is removed already keeps its reset, which would never settle if each delete renewed it.
            let is_removed = has_seen_the_read && record.siblings() == 0;
            if !is_removed && !failpoints::is_planted(PlantedBug::RemoveFieldsByDots) {
                record.change_part(&field.prefix(), |part| counter::delete(part, context, owner))?;
            }
            Ok::<_, RequestError>(())
        })?;
        record.replace_values(self.removed, self.request);
        Ok(())
    }

    /// Sets a value. `known` has the versions of its name that this owner or the read has. `None` if an earlier attempt
    /// has set the value.
    fn set(
        &self,
        name: &str,
        (value, content_type): (&[u8], &str),
        (record, known): (&mut Record, &Record),
        owner: &mut impl Owner,
    ) -> Result<Option<Dot>, RequestError> {
        let request = self.id_of(name);
        if known.dedup_ids().contains(request) {
            return Ok(None);
        }
        if record.written_by(request).is_some() {
            record.mark_repeated(request);
            return Ok(None);
        }
        // All attempts of a write must have one stamp, so an attempt that only the read has found is copied.
        let (value, expires_ms) = match known.written_by(request) {
            Some(earlier) => (earlier.value.clone(), earlier.extras.expires_ms),
            None => {
                let field = self.checked_field(name, FieldType::Value, known)?;
                let stamp = self.stamp_above(known)?;
                let is_replaced = |version: &Version| {
                    is_of_type(version, FieldType::Value)
                        && (owner.is_settled(version.dot) || self.may_replace(version))
                };
                record.replace(
                    &set::covering(DedupIds::default(), known, is_replaced),
                    request,
                    ConflictRule::Siblings,
                );
                // The value must outlive the values that it only outranks, or they would return.
                let outranked = known.live().filter(|own| is_of_type(own, FieldType::Value) && !is_replaced(own));
                let expiries = outranked.map(|version| version.extras.expires_ms).chain([self.expires_ms]);
                let expires_ms = expiries.max_by_key(|expires_ms| expires_ms.wrapping_sub(1)).unwrap_or(0);
                let bytes = [&field.prefix(), &stamp.0.to_be_bytes()[..], value].concat().into();
                let attributes = Attributes { content_type: content_type.to_owned(), metadata: Vec::new() };
                (
                    Value::Live { bytes, attributes: (!content_type.is_empty()).then(|| Box::new(attributes)) },
                    expires_ms,
                )
            }
        };
        let (dot, extras) = (owner.mint(), Extras { expires_ms, ..Extras::default() });
        let repeated = self.repeated;
        let version = Version { dot, aliases: Vec::new(), repeated, request, stamp: Stamp::ZERO, value, extras };
        record.write(version, ConflictRule::Siblings);
        Ok(Some(dot))
    }

    /// Whether this attempt may replace a value whose write may have further attempts. Two writes whose attempts replaced
    /// each other would both be gone, so only a first attempt replaces, and a retried write only if that is older.
    fn may_replace(&self, version: &Version) -> bool {
        let is_later = self.issued.is_some_and(|issued| issued.stamp.time() > stamp_of(version).time());
        !self.repeated && (!version.repeated || is_later)
    }

    /// The stamp of a value, above those of the known values. If the client's stamp is older, this may be a delayed
    /// attempt of a write that a later write has replaced: only a client that still waits sends it again.
    fn stamp_above(&self, known: &Record) -> Result<Stamp, RequestError> {
        let values = known.live().filter(|version| is_of_type(version, FieldType::Value));
        let newest = values.map(stamp_of).max().unwrap_or(Stamp::ZERO);
        let Some(issued) = self.issued else {
            return Ok(Stamp::next(self.wall, newest));
        };
        // An update with an increment has only one attempt.
        let has_retries = self.changes.iter().all(|(_, change)| matches!(change, FieldChange::Set(..)));
        if has_retries && !issued.is_final && issued.stamp.time() < newest.time() {
            return Err(RequestError::Outranked { context: Bytes::new(), time_ms: self.now.0 });
        }
        Ok(issued.stamp.max(Stamp(newest.0.saturating_add(1))))
    }

    fn increment(
        &self,
        name: &str,
        delta: i64,
        (record, known): (&mut Record, &Record),
        owner: &mut impl Owner,
    ) -> Result<Dot, RequestError> {
        let field = self.checked_field(name, FieldType::Counter, known)?;
        let expires_ms = counter::expiry(&field.part_of(known.versions()), self.now).unwrap_or(self.expires_ms);
        let increment = Increment { delta, now: self.now, expires_ms };
        record.change_part(&field.prefix(), |part| counter::increment(part, increment, owner))
    }

    /// The field to change, unless its name has only the other type.
    fn checked_field<'n>(&self, name: &'n str, wanted: FieldType, known: &Record) -> Result<Field<'n>, RequestError> {
        let (own, other): (Vec<_>, Vec<_>) = known.visible(self.now).partition(|version| is_of_type(version, wanted));
        if own.is_empty() && !other.is_empty() {
            let operation = match wanted {
                FieldType::Value => format!("to set the counter {name:?}: remove it and increment it in one update"),
                FieldType::Counter => format!("to increment the value {name:?}: remove the field in the same update"),
            };
            return Err(RequestError::WrongType { value_type: ValueType::Map, operation });
        }
        Ok(Field { name: name.as_bytes(), field_type: wanted })
    }

    /// Checks the updated record against the limits. Concurrent updates may have taken it over them, so only an update
    /// that makes it larger is refused.
    fn check_room(&self, record: &Record, len_before: usize, has_new_field: bool) -> Result<(), RequestError> {
        let bytes = record.values_len();
        let is_too_long = bytes > RECORD_LEN_MAX.max(len_before);
        let may_have_too_many = record.versions().len() + self.found.versions().len() > self.fields_max;
        if !(is_too_long || has_new_field && may_have_too_many) {
            return Ok(());
        }
        let mut merged = record.clone();
        merged.merge(self.found, ConflictRule::Siblings);
        let count = BTreeSet::from_iter(merged.visible(self.now).filter_map(Field::of)).len();
        if is_too_long || count > self.fields_max {
            let [elements, elements_max, bytes, bytes_max] =
                [count, self.fields_max, bytes, RECORD_LEN_MAX].map(|number| number as u64);
            return Err(RequestError::SetFull { elements, elements_max, bytes, bytes_max });
        }
        Ok(())
    }
}

/// Drops the resets of removed counters once all owners have them, as tombstone GC purges the record of a counter.
fn drop_settled_resets(record: &mut Record, owner: &impl Owner) {
    let is_settled = |dot| owner.is_settled(dot) || failpoints::is_planted(PlantedBug::DropUnsettledResets);
    let resets = record.versions().iter().filter(|version| matches!(version.value, Value::Reset(_)));
    let settled = Vec::from_iter(resets.filter(|reset| is_settled(reset.dot)));
    if settled.is_empty() {
        return;
    }
    let with_runs = BTreeSet::from_iter(record.live().filter_map(Field::of));
    let mut dropped = History::new();
    for reset in settled {
        if Field::of(reset).is_some_and(|field| !with_runs.contains(&field)) {
            dropped.insert(reset.dot);
        }
    }
    record.cover(&dropped);
}

/// Whether a field has several values, of which reads show one.
pub fn has_hidden_values(record: &Record) -> bool {
    let mut fields = BTreeSet::new();
    let values = record.live().filter(|version| is_of_type(version, FieldType::Value));
    values.filter_map(Field::of).any(|field| !fields.insert(field))
}

/// Drops the values that have lost to a concurrent write, for an erasure. Both must be settled: until every owner has
/// them, a removal may observe only the winner, and must leave the other value.
pub fn drop_hidden_values(record: &mut Record, now: WallTime, is_settled: impl Fn(Dot) -> bool) {
    let settled = record.visible(now).filter(|own| is_of_type(own, FieldType::Value) && own.dots().all(&is_settled));
    let mut hidden = History::new();
    for (_, part) in parts(settled) {
        let winner = last_version(part.versions().iter()).map(|version| version.dot);
        for version in part.versions().iter().filter(|version| Some(version.dot) != winner) {
            hidden.insert(version.dot);
        }
    }
    record.cover(&hidden);
}

/// The fields of a lost node's record that a read of the cluster has not observed. A counter has a value for [`merge`].
pub fn unobserved(lost: &Record, read: &Context, now: WallTime) -> Result<Vec<Sibling>, FoldedSince> {
    let observed = BTreeMap::from_iter(observed_counters(read).unwrap_or_default());
    let mut missing = Vec::new();
    for (field, part) in parts(lost.versions().iter()) {
        let unseen = match field.field_type {
            FieldType::Value => last_value(field, part.unseen(read).filter(|version| !version.has_expired(now))),
            FieldType::Counter => {
                let observed = observed.get(&field).and_then(|context| context.observed.clone());
                let increments = counter::unobserved(&part, &Context { observed, ..read.clone() }, now)?;
                let named = increments.map(|(_, increments)| [&field.prefix()[..], &increments].concat().into());
                named.zip(counter::expiry(&part, now)).map(|increments| field.sibling(increments, ""))
            }
        };
        missing.extend(unseen);
    }
    Ok(missing)
}

/// Adds the increments of one counter from [`unobserved`]: see [`counter::merge`].
pub fn merge(record: &mut Record, value: &[u8], expires_ms: u64, owner: &mut impl Owner) -> Option<Dot> {
    let (field, increments) = Field::parse(value).filter(|(field, _)| field.field_type == FieldType::Counter)?;
    record.change_part(&field.prefix(), |part| counter::merge(part, increments, expires_ms, owner))
}

/// The versions of both fields of a name in the merge of two records.
fn known(name: &[u8], [local, found]: [&Record; 2]) -> Record {
    let has_name = |version: &Version| Field::of(version).is_some_and(|field| field.name == name);
    let mut record = local.restricted_to(has_name);
    if !failpoints::is_planted(PlantedBug::UpdateFieldsWithoutTheRead) {
        record.merge(&found.restricted_to(has_name), ConflictRule::Siblings);
    }
    record
}

/// Each field with its versions, without their prefix.
fn parts<'a>(versions: impl Iterator<Item = &'a Version>) -> impl Iterator<Item = (Field<'a>, Record)> {
    let mut by_field = BTreeMap::<_, Vec<_>>::new();
    for version in versions {
        if let Some(field) = Field::of(version) {
            by_field.entry(field).or_default().push(version);
        }
    }
    by_field.into_iter().map(|(field, versions)| (field, field.part_of(versions)))
}

/// The value with the greatest stamp among versions without their prefix.
fn last_value<'a>(field: Field<'_>, versions: impl Iterator<Item = &'a Version>) -> Option<Sibling> {
    let last = last_version(versions)?;
    let Value::Live { bytes, attributes } = &last.value else {
        return None;
    };
    let value = bytes.slice(size_of::<Stamp>().min(bytes.len())..);
    Some(field.sibling((value, last.extras.expires_ms), attributes.as_ref().map_or("", |own| &own.content_type)))
}

fn last_version<'a>(versions: impl Iterator<Item = &'a Version>) -> Option<&'a Version> {
    // The stamp comes first in the bytes. Equal stamps are ordered by the values, which all attempts of a write share.
    versions.max_by_key(|version| version.contents())
}

fn stamp_of(value: &Version) -> Stamp {
    let mut after_name = Field::parse(value.contents()).map_or(&[][..], |(_, rest)| rest);
    Stamp(after_name.try_get_u64().unwrap_or(0))
}

fn is_of_type(version: &Version, field_type: FieldType) -> bool {
    version.contents().first() == Some(&(field_type as u8))
}

#[cfg(test)]
mod tests;
