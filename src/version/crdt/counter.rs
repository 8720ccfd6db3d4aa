//! A counter with one run of increments for each origin, as a PN-counter has one entry for each actor (Shapiro et al.,
//! "A comprehensive study of Convergent and Commutative Replicated Data Types", 2011, section 3.1.3).
//!
//! A record has three kinds of versions, all with `Shares` as their value:
//!
//! - A **run** has the total of one origin. Each increment replaces it.
//! - A **reset** says how far deletes have observed each run, since a run may have gone on before its origin heard of
//!   the delete. A reset is no live value, so tombstone GC purges a record that has nothing else.
//! - A **fold** replaces the runs that all owners have, since every start of a node draws new origins. It names its runs,
//!   so that concurrent folds count each run once. The next fold replaces these names by one **base**.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::shares::{ShareProgress, Shares};
use crate::failpoints::{self, PlantedBug};
use crate::limits::COUNTER_VERSIONS_MAX;
use crate::message::client::RequestError;
use crate::time::WallTime;
use crate::version::{
    ConflictRule, Context, ContextError, Dot, Extras, History, Origin, Record, RequestId, Stamp, Value, Version,
};

/// No dot has the counter zero, so it marks a base among the runs.
const BASE: u64 = 0;

/// The progress by which a reader covers a base that does not exist yet. A base itself has the progress 1.
const FUTURE_BASE: u64 = 2;

/// The cluster has folded a counter, so the increments of a lost node can't be told from those that it has counted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster has folded this counter since: compare it with the lost node's total of {total}, and add the difference"
)]
pub struct FoldedSince {
    pub total: i128,
}

/// The replica that changes a counter.
pub trait Owner {
    /// The origin of the next dot.
    fn origin(&self) -> Origin;
    fn mint(&mut self) -> Dot;
    /// Whether a dot is at or below the GC watermark: this owner has every write that was concurrent with it.
    fn is_settled(&self, dot: Dot) -> bool;
}

/// An increment of a counter.
#[derive(Clone, Copy, Debug)]
pub struct Increment {
    pub delta: i64,
    pub now: WallTime,
    /// The expiry of the counter, unless the record has one; zero for none.
    pub expires_ms: u64,
}

/// The total; `None` if every increment has expired or is deleted.
pub fn total(record: &Record, now: WallTime) -> Option<i128> {
    shares(record, now).total()
}

/// The latest expiry of the counter's increments, where zero (never) is the latest; `None` if it has no increments.
pub fn expiry(record: &Record, now: WallTime) -> Option<u64> {
    record.visible(now).map(|version| version.extras.expires_ms).max_by_key(|expires_ms| expires_ms.wrapping_sub(1))
}

/// What a reader of the record has observed, for its context.
pub fn observed(record: &Record) -> Bytes {
    let mut observed = Shares::of(record.versions()).all_deleted();
    // A concurrent fold may replace the names that this reader has seen.
    if let Some(base) = base_of(record.live().filter(|version| is_fold(version))) {
        observed.delete(base, ShareProgress { last: FUTURE_BASE, total: 0 });
    }
    observed.to_bytes()
}

/// Applies an increment, and returns its dot. Nothing is minted for an increment that is refused.
pub fn increment(record: &mut Record, increment: Increment, owner: &mut impl Owner) -> Result<Dot, RequestError> {
    let Increment { delta, now, expires_ms } = increment;
    let before = total(record, now).unwrap_or(0);
    let after = before.saturating_add(delta.into());
    // A counter that concurrent increments have taken out of range may return to it.
    if i64::try_from(after).is_err() && after.unsigned_abs() > before.unsigned_abs() {
        return Err(RequestError::CounterOverflow { total: before.to_string(), delta });
    }
    let origin = owner.origin();
    let own =
        |record: &Record| record.live().find(|version| version.dot.origin == origin && !is_fold(version)).cloned();
    // A run keeps its expiry, and a new run takes the counter's latest expiry.
    let kept = own(record).filter(|own| !own.has_expired(now)).map(|own| own.extras.expires_ms);
    let expires_ms = kept.or_else(|| expiry(record, now)).unwrap_or(expires_ms);
    if record.versions().len() > COUNTER_VERSIONS_MAX {
        fold(record, expires_ms, owner);
    }
    let (own, dot) = (own(record), owner.mint());
    let continued = Shares::of(own.iter().filter(|own| !own.has_expired(now))).runs.pop_first();
    let (first, total) = continued.map_or((dot, 0), |(first, progress)| (first, progress.total));
    let progress = ShareProgress { last: dot.counter, total: total.wrapping_add(delta.into()) };
    let run = Shares { runs: [(first, progress)].into(), ..Shares::default() };
    replace(record, own.map(|own| own.dot), dot, live(&run), expires_ms);
    Ok(dot)
}

/// The value of the one version of a counter that a bulk load stores.
pub fn loaded(total: i128, dot: Dot) -> Value {
    live(&Shares { runs: [(dot, ShareProgress { last: dot.counter, total })].into(), ..Shares::default() })
}

/// Deletes exactly the increments that the context has observed. Returns the dot and the context of the delete.
pub fn delete(record: &mut Record, context: &Context, owner: &mut impl Owner) -> Result<(Dot, Context), RequestError> {
    // The context of an increment has observed nothing.
    let observed = context.observed.as_deref().and_then(Shares::parse).ok_or(RequestError::ContextRequired)?;
    let all = Shares::of(record.versions());
    let is_unknown_base = |run: &Dot| run.counter == BASE && !observed.deleted.contains_key(&run.origin);
    if all.runs.iter().any(|(run, progress)| is_unknown_base(run) && all.rest(*run, *progress).is_some()) {
        return Err(ContextError::Folded.into());
    }
    let settled = Shares::of(resets(record).filter(|reset| owner.is_settled(reset.dot)));
    let mut reset = observed.join(Shares::of(resets(record)));
    // Once all owners have a delete, no run that it has ended can appear again.
    let has_run = |origin: &Origin| all.runs.keys().any(|run| run.origin == *origin);
    reset.deleted.retain(|origin, deleted| has_run(origin) || settled.deleted.get(origin) != Some(deleted));
    if failpoints::is_planted(PlantedBug::DeleteCountersByDots) {
        reset.deleted.clear();
    }
    let (replaced, dot, reset): (Vec<_>, _, _) =
        (resets(record).map(|reset| reset.dot).collect(), owner.mint(), reset.to_bytes());
    record.cover(&context.history);
    replace(record, replaced, dot, Value::Reset(reset.clone()), 0);
    let mut context = Context { observed: Some(reset), ..context.clone() };
    context.history.insert(dot);
    Ok((dot, context))
}

/// The increments of a lost node's record that a read of the cluster has not observed: their sum, and a value for [`merge`].
pub fn unobserved(lost: &Record, read: &Context, now: WallTime) -> Result<Option<(i128, Bytes)>, FoldedSince> {
    let unseen = Shares::of(lost.unseen(read).filter(|version| !version.has_expired(now)));
    let mut missing = unseen.join(Shares::of(resets(lost)));
    let observed = read.observed.as_deref().and_then(Shares::parse).unwrap_or_default();
    let known = Shares::of(lost.versions()).all_deleted().deleted;
    let is_folded = observed.deleted.iter().any(|(origin, (first, progress))| {
        *first == BASE && progress.last != FUTURE_BASE && !known.contains_key(origin)
    });
    let both = missing.clone().join(observed);
    missing.runs.retain(|run, progress| both.rest(*run, *progress).is_some());
    missing.deleted.retain(|origin, _| missing.runs.keys().any(|run| run.origin == *origin));
    match both.total() {
        Some(_) if is_folded => Err(FoldedSince { total: total(lost, now).unwrap_or(0) }),
        sum => Ok(sum.map(|sum| (sum, missing.to_bytes()))),
    }
}

/// Adds the runs from `unobserved`, and returns the new dot. The runs keep their names, so they count once until a fold
/// replaces the names. `None` if the value is malformed, has no run, or names this owner's origin.
pub fn merge(record: &mut Record, value: &[u8], expires_ms: u64, owner: &mut impl Owner) -> Option<Dot> {
    let shares = Shares::parse(value).filter(|shares| !shares.runs.is_empty())?;
    let is_foreign = |origin: &Origin| *origin != owner.origin();
    if !shares.runs.keys().map(|run| &run.origin).chain(shares.deleted.keys()).all(is_foreign) {
        return None;
    }
    let dot = owner.mint();
    replace(record, None, dot, live(&shares), expires_ms);
    Some(dot)
}

/// Replaces the folds and the settled runs by one fold. Once a fold is settled, this owner has every concurrent fold,
/// every concurrent delete and every later version of its runs, so all owners compute the same base from it.
fn fold(record: &mut Record, expires_ms: u64, owner: &mut impl Owner) {
    let is_folded = |version: &&Version| owner.is_settled(version.dot) && version.extras.expires_ms == expires_ms;
    let (folded, kept): (Vec<_>, Vec<_>) = record.live().partition(is_folded);
    if kept.iter().any(|version| is_fold(version)) || folded.len() < COUNTER_VERSIONS_MAX / 2 {
        return;
    }
    let (folds, runs): (Vec<&Version>, Vec<_>) = folded.iter().partition(|version| is_fold(version));
    let earlier = Shares::of(folds.iter().copied());
    let going_on = Shares::of(runs.iter().chain(&kept).copied()).runs;
    let mut next = Shares::of(runs);
    let total = earlier.clone().join(Shares::of(resets(record))).total();
    if let Some((base, total)) = base_of(folds.into_iter()).zip(total) {
        next.runs.insert(base, ShareProgress { last: 1, total });
    }
    // For a run that has continued since, mark the part that is now in the base as deleted, so that it counts once.
    next.deleted = earlier.all_deleted().deleted;
    next.deleted.retain(|origin, _| going_on.keys().any(|run| run.origin == *origin));
    let replaced: Vec<_> = folded.iter().map(|version| version.dot).collect();
    replace(record, replaced, owner.mint(), live(&next), expires_ms);
}

/// The name of the base that replaces these folds.
fn base_of<'a>(folds: impl Iterator<Item = &'a Version>) -> Option<Dot> {
    let hashes = folds.map(|fold| xxh3_64_with_seed(&fold.dot.counter.to_be_bytes(), fold.dot.origin.0));
    Some(Dot { origin: Origin(hashes.reduce(u64::wrapping_add)?), counter: BASE })
}

/// Whether a version is a fold rather than a run. A run's last increment is the version's own dot.
fn is_fold(version: &Version) -> bool {
    let mut runs = Shares::of([version]).runs.into_iter();
    !runs.any(|(run, progress)| run.origin == version.dot.origin && progress.last == version.dot.counter)
}

fn shares(record: &Record, now: WallTime) -> Shares {
    Shares::of(record.visible(now).chain(resets(record)))
}

fn resets(record: &Record) -> impl Iterator<Item = &Version> {
    record.versions().iter().filter(|version| matches!(version.value, Value::Reset(_)))
}

fn live(shares: &Shares) -> Value {
    Value::Live { bytes: shares.to_bytes(), attributes: None }
}

fn replace(record: &mut Record, replaced: impl IntoIterator<Item = Dot>, dot: Dot, value: Value, expires_ms: u64) {
    let mut seen = History::new();
    replaced.into_iter().for_each(|dot| seen.insert(dot));
    record.cover(&seen);
    let version = Version {
        dot,
        aliases: Vec::new(),
        repeated: false,
        // Two versions with one id would be merged as attempts of one write.
        request: RequestId::new(u128::from(dot.origin.0) << 64 | u128::from(dot.counter)),
        stamp: Stamp::ZERO,
        value,
        extras: Extras { expires_ms, ..Extras::default() },
    };
    record.write(version, ConflictRule::Siblings);
}

#[cfg(test)]
mod tests;
