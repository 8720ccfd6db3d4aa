//! Client writes to sets, counters and maps, and the results of writes (REPLICATION.md, "Sets, counters and maps").

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::command::Update;
use super::command::{ClientWrite, Terms};
use super::condition::known;
use super::merge::Processed;
use super::mint::Mint;
use super::write::Written;
use crate::bucket::ValueType;
use crate::limits::{CONTEXT_LEN_MAX, RECORD_LEN_MAX};
use crate::message::Message;
use crate::message::client::{Put, RequestError};
use crate::version::RequestId;
use crate::version::crdt::counter::{self, Increment};
use crate::version::crdt::map::{self, FieldChange};
use crate::version::crdt::set;
use crate::version::write_id;
use crate::version::{ConflictRule, Context, Dot, Origin, Record, Stamp, Version};
use bytes::Bytes;

/// The context of a read names every run, so merged runs must leave it room.
const COUNTER_LEN_MAX: usize = CONTEXT_LEN_MAX / 2;

struct CounterOwner<'a> {
    mint: &'a mut Mint,
    ours: &'a Processed<'a>,
}

impl counter::Owner for CounterOwner<'_> {
    fn origin(&self) -> Origin {
        self.mint.origin()
    }

    fn mint(&mut self) -> Dot {
        self.mint.next()
    }

    fn is_settled(&self, dot: Dot) -> bool {
        self.ours.has_ended(dot)
    }
}

/// Applies an increment, a merge of increments, or a delete to a counter.
pub(super) fn change_counter(
    mut record: Record,
    (write, terms): (&ClientWrite, &Terms),
    mint: &mut Mint,
    ours: &Processed<'_>,
) -> Result<Written, RequestError> {
    let (owner, mut context) = (&mut CounterOwner { mint, ours }, Context::default());
    let (now, expires_ms) = (terms.now, terms.expires_ms);
    let dot = match (&write.value, terms.update) {
        (None, _) => {
            let dot;
            (dot, context) = counter::delete(&mut record, &write.context, owner)?;
            dot
        }
        (_, Some(Update::Increment(delta))) => {
            record.check_time(now)?;
            let mut expires_ms = expires_ms;
            if counter::expiry(&record, now).is_none() {
                expires_ms =
                    counter::expiry(&known(terms, &record, ConflictRule::Siblings)?, now).unwrap_or(expires_ms);
            }
            counter::increment(&mut record, Increment { delta, now, expires_ms }, owner)?
        }
        (Some((value, _)), _) => {
            let has_room = record.values_len() + value.len() <= COUNTER_LEN_MAX;
            let dot = has_room.then(|| counter::merge(&mut record, value, expires_ms, owner)).flatten();
            dot.ok_or_else(|| no_increments(value, COUNTER_LEN_MAX))?
        }
    };
    context.history.insert(dot);
    Ok(Written { record, dot: Some(dot), stamp: Stamp::ZERO, context, dedup_ids_dropped: 0 })
}

fn no_increments(value: &[u8], len_max: usize) -> RequestError {
    let cause = format!("{} bytes are no increments of a lost node, or take the key over {len_max}", value.len());
    RequestError::Malformed { kind: Put::KIND.0, cause }
}

/// Applies an update, a merge of increments, or a delete to a map.
pub(super) fn change_map(
    mut record: Record,
    (write, terms): (&ClientWrite, &Terms),
    mint: &mut Mint,
    ours: &Processed<'_>,
) -> Result<Written, RequestError> {
    // A later field may refuse the update, and a refused write mints no dot.
    let mut tentative = mint.clone();
    let owner = &mut CounterOwner { mint: &mut tentative, ours };
    let dot = match (&write.value, terms.update) {
        (Some((value, _)), Some(Update::MergeIncrements)) => {
            let has_room = record.values_len() + value.len() <= RECORD_LEN_MAX;
            let dot = has_room.then(|| map::merge(&mut record, value, terms.expires_ms, owner)).flatten();
            dot.ok_or_else(|| no_increments(value, RECORD_LEN_MAX))?
        }
        _ => map_update(write, terms).apply(&mut record, owner)?,
    };
    *mint = tentative;
    let mut context = Context::default();
    context.history.insert(dot);
    Ok(Written { record, dot: Some(dot), stamp: Stamp::ZERO, context, dedup_ids_dropped: 0 })
}

/// Marks the values that an earlier attempt of a map's update has set as repeated.
pub(super) fn mark_fields_repeated(record: &mut Record, write: &ClientWrite) {
    if let Some(terms) = write.terms.as_deref().filter(|_| write.repeated) {
        map_update(write, terms).version_ids().for_each(|id| record.mark_repeated(id));
    }
}

fn map_update<'a>(write: &'a ClientWrite, terms: &'a Terms) -> map::Update<'a> {
    map::Update {
        removed: &write.context,
        changes: &terms.fields,
        request: write.request,
        repeated: write.repeated,
        issued: write.issued,
        wall: write.now,
        now: terms.now,
        expires_ms: terms.expires_ms,
        found: &terms.found,
        fields_max: write.siblings_max as usize,
    }
}

/// The request id of one element's version.
fn id_of(add: &ClientWrite, element: &[u8]) -> RequestId {
    if add.elements().len() == 1 { add.request } else { write_id::of_element(add.request, element) }
}

/// Splits an add to a set into one write for each element.
pub(super) fn adds(write: &ClientWrite, terms: &Terms) -> Vec<ClientWrite> {
    let add = |element: &Bytes| ClientWrite {
        request: id_of(write, element),
        value: Some((element.clone(), None)),
        context: Context::default(),
        terms: Some(Box::new(Terms {
            elements: Vec::new(),
            fields: Vec::new(),
            condition: None,
            found: Record::new(),
            out_of_space: None,
            ..*terms
        })),
        ..*write
    };
    terms.elements.iter().map(add).collect()
}

/// Checks that a set has room for the `adds` of a write, by the local record and the replies to the read.
pub(super) fn check_room(
    adds: &[ClientWrite],
    (write, terms): (&ClientWrite, &Terms),
    local: &Record,
) -> Result<(), RequestError> {
    let check = |record: &Record| {
        // A retry needs no room, even if its element has been removed since: its first attempt replaces it.
        let is_applied = |request| record.written_by(request).is_some() || record.dedup_ids().contains(request);
        let added = adds.iter().filter(|add| !is_applied(add.request)).filter_map(|add| Some(&add.value.as_ref()?.0));
        set::check_room(added, write.time, write.siblings_max as usize, record)
    };
    let local_room = check(local);
    // Only an owner that has missed an add or a remove pays for the merge of a large set.
    if local.history().includes(terms.found.history()) {
        return local_room;
    }
    // The add is stored in the local record, so its bytes must fit there too.
    if matches!(local_room, Err(RequestError::SetFull { bytes, bytes_max, .. }) if bytes > bytes_max) {
        return local_room;
    }
    let mut known = local.clone();
    known.merge(&terms.found, ConflictRule::Siblings);
    check(&known)
}

/// For a delete, the number of visible values, set elements or map fields in the record; zero for any other write.
pub(super) fn deletable(write: &ClientWrite, record: &Record) -> usize {
    match write.terms.as_ref().map_or(ValueType::Bytes, |terms| terms.value_type) {
        _ if write.value.is_some() => 0,
        ValueType::Bytes => record.visible(write.time).count(),
        ValueType::Set => set::elements(record, write.time).len(),
        ValueType::Counter => counter::total(record, write.time).is_some().into(),
        ValueType::Map => map::fields(record, write.time).len(),
    }
}

/// Counts the elements of an add that another write had already added, by the local record and the preceding read.
pub(super) fn found_elements(write: &ClientWrite, terms: &Terms, local: &Record) -> usize {
    let is_added =
        |version: &Version| version.bytes().is_some_and(|element| terms.elements.binary_search(element).is_ok());
    let mut record = local.restricted_to(is_added);
    record.merge(&terms.found.restricted_to(is_added), ConflictRule::Siblings);
    let added = record.visible(write.time).filter_map(|version| Some((version.bytes()?, version.request)));
    let found = added.filter(|(element, id)| *id != id_of(write, element));
    BTreeSet::from_iter(found.map(|(element, _)| element)).len()
}

/// The total after an increment, with the increments that only the read has found.
pub(super) fn total(write: &ClientWrite, written: &Record) -> Option<i64> {
    let terms = write.terms.as_ref()?;
    let total = match terms.update? {
        Update::Increment(_) => {
            let mut record = written.clone();
            record.merge(&terms.found, ConflictRule::Siblings);
            counter::total(&record, terms.now)
        }
        Update::Fields => {
            let mut counters = terms.fields.iter().filter(|(_, change)| matches!(change, FieldChange::Increment(_)));
            let (Some((name, _)), None) = (counters.next(), counters.next()) else {
                return None;
            };
            map::total(name, [written, &terms.found], terms.now)
        }
        Update::Add | Update::MergeIncrements => return None,
    };
    let total = total.unwrap_or(0);
    Some(i64::try_from(total).unwrap_or(if total < 0 { i64::MIN } else { i64::MAX }))
}

/// Turns an add into the put that replaces the element's earlier versions. Returns any other write unchanged.
pub(super) fn resolved<'a>(
    write: &'a ClientWrite,
    local: &Record,
    ours: &Processed<'_>,
) -> Result<Cow<'a, ClientWrite>, RequestError> {
    let terms = write.terms.as_ref().filter(|terms| terms.update == Some(Update::Add));
    let (Some(_), Some((element, _))) = (terms, &write.value) else {
        return Ok(Cow::Borrowed(write));
    };
    // Concurrent adds of one element are several versions, which must not count against the limit.
    Ok(Cow::Owned(ClientWrite {
        context: set::replaced_by_add(element, local, write.repeated, |dot| ours.has_ended(dot)),
        siblings_max: u32::MAX,
        ..write.clone()
    }))
}
