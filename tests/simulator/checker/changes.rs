//! Each key's history is exactly its committed changes.
//!
//! Each change must continue the previous change of its key, and the last one must end at the key's value. That leaves no
//! room for a repeated, reordered or missing change, except a missing put with its delete: the writes show those.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_backup::ms_of;
use cartwheel_client::{Bytes, Change, ChangeCause, Value};

use crate::history::{AuditedWrite, Closing, Outcome, Span};

/// The last change of each key, if all changes form chains. A purge forgets the timestamp of a deleted key, so it may
/// fall after a delete if clocks were wrong.
pub(crate) fn check_chains(changes: &[Change], had_wrong_clocks: bool) -> Result<BTreeMap<&Bytes, &Change>, String> {
    if let Some(pair) = changes.windows(2).find(|pair| pair[0].position >= pair[1].position) {
        return Err(format!("the positions do not rise: {pair:?}"));
    }
    let mut last = BTreeMap::new();
    for change in changes {
        let is_valid = match (&change.old, &change.new, change.cause) {
            (None, None, _) | (_, Some(_), ChangeCause::Expiry) => false,
            (Some(old), None, ChangeCause::Expiry) => old.expires.is_some_and(|expires| expires <= change.time),
            (_, Some(_), _) => change.new_version > change.old_version,
            (Some(_), None, _) => change.new_version == 0,
        };
        if !is_valid {
            return Err(format!("no operation makes {change:?}"));
        }
        let Some(before) = last.insert(&change.key, change) else {
            continue;
        };
        if !ends_at(before, change.old.as_ref(), change.old_version) {
            return Err(format!("{change:?} does not continue {before:?}"));
        }
        if change.time < before.time && (before.new.is_some() || !had_wrong_clocks) {
            return Err(format!("{change:?} is earlier than {before:?}"));
        }
    }
    Ok(last)
}

/// Expiries don't count, since a table recomputes them without a change.
pub(crate) fn ends_at(change: &Change, value: Option<&Value>, version: u64) -> bool {
    let contents = |value: &Value| (value.bytes.clone(), value.attributes.clone());
    change.new_version == version && change.new.as_ref().map(contents) == value.map(contents)
}

/// Compares a history with all writes to its bucket. `is_covered` says that a write can't be older than the history.
pub(crate) fn check_writes(
    changes: &[Change],
    writes: &[AuditedWrite],
    is_covered: impl Fn(Span) -> bool,
) -> Result<(), String> {
    let mut explained = 0;
    for write in writes {
        let (mut found, mut puts) = (Vec::new(), 0);
        for (at, (key, value)) in write.items.iter().enumerate() {
            let Some(value) = value else { continue };
            puts += 1;
            let is_own = |own: &&Change| own.key == key && own.new.as_ref().is_some_and(|new| new.bytes == value);
            let own = Vec::from_iter(changes.iter().filter(is_own));
            let is_wrong = |change: &&Change| {
                write.versions.get(at).is_some_and(|version| *version != change.new_version)
                    || write.is_transaction != (change.cause == ChangeCause::Transaction)
            };
            if own.len() > usize::from(write.span.is_possible()) || own.iter().any(is_wrong) {
                return Err(format!("{write:?} has the changes {own:?}"));
            }
            found.extend(own);
        }
        explained += found.len();
        if is_covered(write.span) {
            let has_effect = write.span.outcome == Outcome::Acknowledged || !found.is_empty();
            if has_effect && found.len() < puts {
                return Err(format!("{write:?} has only the changes {found:?}"));
            }
            if found.iter().any(|change| change.time != found[0].time) {
                return Err(format!("the changes of {write:?} differ in their times: {found:?}"));
            }
        }
    }
    if explained != changes.iter().filter(|change| change.new.is_some()).count() {
        return Err("a change has a value that no client has written to its key".to_owned());
    }
    check_deletes(changes, writes)
}

/// A closed cut never changes, and has every write that was acknowledged before its closing.
pub(crate) fn check_closing(changes: &[Change], writes: &[AuditedWrite], closing: &Closing) -> Result<(), String> {
    let is_earlier =
        |write: &&AuditedWrite| write.span.outcome == Outcome::Acknowledged && write.span.ended < closing.span.asked;
    let earlier = BTreeSet::from_iter(
        writes
            .iter()
            .filter(is_earlier)
            .flat_map(|write| &write.items)
            .filter_map(|(_, value)| value.as_ref().map(String::as_bytes)),
    );
    for change in changes {
        let is_in_cut = ms_of(change.time) <= closing.time_ms;
        if is_in_cut && change.position.0 >= closing.history.end {
            return Err(format!("{change:?} has joined the cut of {closing:?}"));
        }
        if !is_in_cut && change.new.as_ref().is_some_and(|new| earlier.contains(&new.bytes[..])) {
            return Err(format!("the cut of {closing:?} lacks {change:?}, which was acknowledged before"));
        }
    }
    Ok(())
}

/// The value that each key with changes has after those that `is_done` selects, which are a prefix of the key's changes.
pub(crate) fn cut(changes: &[Change], is_done: impl Fn(&Change) -> bool) -> BTreeMap<Bytes, Option<Value>> {
    let (mut values, mut ended) = (BTreeMap::new(), BTreeSet::new());
    for change in changes {
        if !is_done(change) && ended.insert(&change.key) {
            values.insert(change.key.clone(), change.old.clone());
        } else if !ended.contains(&change.key) {
            values.insert(change.key.clone(), change.new.clone());
        }
    }
    values
}

fn check_deletes(changes: &[Change], writes: &[AuditedWrite]) -> Result<(), String> {
    let mut left = BTreeMap::<&[u8], usize>::new();
    for write in writes.iter().filter(|write| write.span.is_possible()) {
        for (key, _) in write.items.iter().filter(|(_, value)| value.is_none()) {
            *left.entry(key.as_bytes()).or_default() += 1;
        }
    }
    for change in changes.iter().filter(|change| change.new.is_none() && change.cause != ChangeCause::Expiry) {
        let deletes = left.entry(&change.key).or_default();
        *deletes = deletes.checked_sub(1).ok_or_else(|| format!("no client has asked for {change:?}"))?;
    }
    Ok(())
}
