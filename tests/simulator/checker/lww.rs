//! One key of a bucket where the last writer wins (rule 8): a register whose stamps only rise.
//!
//! ```text
//!   acknowledged with a stamp, or shown ──► every later read shows it, or what is stamped later
//! ```
//!
//! The greater stamp wins; of equal stamps a delete wins, and of two values the greater dot. A read
//! shows one value, or none where a delete has won, and the stamp of what it shows is that of its
//! context. So an acknowledged write may be gone at once: one by a clock that is ahead was first.
//!
//! A put is stamped later than all that its context covers. A delete with a context has the greatest
//! stamp that its context covers: it wins over everything up to that stamp, seen or not, and loses
//! to anything newer. A delete without a context is stamped like a put.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::version::{Dot, Stamp};

use super::Violation;
use super::key::KeyHistory;
use crate::history::{BucketKey, ContextDigest, Damage, Read, Versions, Write};

/// Decides between two versions: the stamp, whether it is a delete, and the dot. That of a key that
/// was never written is the least. Of what one commit wrote and replaced, and nobody acknowledged,
/// the dot may not be known.
type Rank = (Stamp, bool, Option<Dot>);

/// The check of one key.
pub(super) struct Lww<'a> {
    pub(super) key: &'a BucketKey,
    /// All that any node has given to its store, and all that was acknowledged.
    pub(super) versions: Versions,
    /// Whether what a read has shown has to stay.
    pub(super) shows_stay: bool,
}

struct Shown<'a> {
    read: &'a Read,
    value: Option<&'a str>,
    at: Duration,
    rank: Rank,
    /// The greatest that it may stand for: once a tombstone is purged, its stamp is that of a later delete with
    /// an older context, or none.
    at_most: Rank,
}

impl Lww<'_> {
    pub(super) fn check(&self, history: &KeyHistory<'_>) -> Vec<Violation> {
        let mut violations = self.stamps(&history.writes);
        let mut shown = Vec::new();
        let begun = begun(&history.writes);
        for read in &history.reads {
            match self.shown(read, &begun, &history.writes) {
                Some(Ok(one)) => shown.push(one),
                Some(Err(violation)) => violations.push(violation),
                None => {}
            }
        }
        let handed = self.handed(&history.writes, &shown);
        violations.extend(shown.iter().filter_map(|shown| self.own(shown, &handed)));
        shown.retain(|shown| shown.read.strict);
        violations.extend(self.older(history, &mut shown));
        violations.extend(self.lost(&history.writes, &shown));
        violations
    }

    /// The stamp of a write exceeds what its context had seen; that of a delete is the greatest of
    /// it, or it would take what its writer has not seen.
    fn stamps(&self, writes: &[&Write]) -> Vec<Violation> {
        let wrong = writes.iter().filter_map(|write| {
            let (key, value) = (self.key.clone(), told(write.value.as_deref()));
            let deletes_what_it_saw = write.value.is_none() && write.context_in.is_some();
            match write.stamp?.cmp(&write.handed) {
                Ordering::Greater if deletes_what_it_saw => Some(Violation::StampAhead { key }),
                Ordering::Equal if deletes_what_it_saw => None,
                Ordering::Greater => None,
                Ordering::Less | Ordering::Equal => Some(Violation::StampBehind { key, value }),
            }
        });
        wrong.collect()
    }

    /// By context, the greatest that it was answered with.
    fn handed(&self, writes: &[&Write], shown: &[Shown<'_>]) -> BTreeMap<ContextDigest, Rank> {
        let writes = writes.iter().filter_map(|write| Some((write.context_out?, self.rank_of(write)?)));
        let reads = shown.iter().filter_map(|shown| Some((shown.read.context_out?, shown.rank)));
        let mut handed = BTreeMap::new();
        for (context, rank) in writes.chain(reads) {
            let greatest = handed.entry(context).or_insert(rank);
            *greatest = rank.max(*greatest);
        }
        handed
    }

    /// What a read has shown; nothing if it has not.
    fn shown<'a>(
        &self,
        read: &'a Read,
        begun: &BTreeMap<&str, Duration>,
        writes: &[&Write],
    ) -> Option<Result<Shown<'a>, Violation>> {
        let ended = read.ended.as_ref()?;
        let (values, at) = (ended.with.as_deref()?, ended.at);
        let key = self.key.clone();
        if let [_, _, ..] = values {
            let values = values.to_vec();
            return Some(Err(Violation::TwoValues { key, values, at }));
        }
        let value = values.first().map(String::as_str);
        let is_begun = |value: &&str| begun.get(value).is_none_or(|begun| *begun > at);
        if let Some(value) = value.filter(is_begun) {
            let value = value.to_owned();
            return Some(Err(Violation::Invented { key, value, at }));
        }
        let rank = (read.stamp, value.is_none(), self.dot(value, read.stamp));
        if rank.2.is_none() && !self.may_have(value, read, writes) {
            let value = told(value);
            return Some(Err(Violation::WrongStamp { key, value, at }));
        }
        Some(Ok(Shown {
            read,
            value,
            at,
            rank,
            at_most: match value {
                Some(_) => rank,
                None => self.last_delete(at, writes).unwrap_or(rank).max(rank),
            },
        }))
    }

    /// The greatest delete that any store has taken, but for those that were asked later. Its dot does not count: a
    /// later delete with an old context may have the same stamp, and the same effect.
    fn last_delete(&self, at: Duration, writes: &[&Write]) -> Option<Rank> {
        let is_later = |dot| {
            let mut later = writes.iter().filter(|write| write.asked.at > at);
            later.any(|write| write.dot == Some(dot))
        };
        let mut versions = self.versions.iter().rev();
        let last = versions.find(|((_, dot), value)| value.is_none() && !is_later(*dot));
        last.map(|((stamp, _), _)| (*stamp, true, None))
    }

    /// The dot of the value, or of the delete, that has this stamp; the greatest, if some have.
    fn dot(&self, value: Option<&str>, stamp: Stamp) -> Option<Dot> {
        let mut of_stamp = self.versions.iter().rev().filter(|((own, _), _)| *own == stamp);
        of_stamp.find(|(_, named)| named.as_deref() == value).map(|((_, dot), _)| *dot)
    }

    /// Whether a value, or a delete, may have a stamp that nobody has told of.
    fn may_have(&self, value: Option<&str>, read: &Read, writes: &[&Write]) -> bool {
        let nothing = value.is_none() && read.stamp == Stamp::ZERO;
        let mut of_value = writes.iter().filter(|write| write.value.as_deref() == value && write.is_possible());
        nothing || of_value.any(|write| write.stamp.is_none() || !write.once)
    }

    /// A read shows what its own context had seen, or what wins over it.
    fn own(&self, shown: &Shown<'_>, handed: &BTreeMap<ContextDigest, Rank>) -> Option<Violation> {
        let context = shown.read.context_in;
        let seen = context.and_then(|context| handed.get(&context));
        let behind = shown.at_most.0 < shown.read.handed || seen.is_some_and(|seen| is_less(shown.at_most, *seen));
        behind.then(|| self.violation(shown, true))
    }

    /// A read shows what was kept before it was asked, or what is stamped later.
    fn older(&self, history: &KeyHistory<'_>, shown: &mut [Shown<'_>]) -> Vec<Violation> {
        shown.sort_by_key(|shown| shown.read.asked.at);
        let mut kept: Vec<(Duration, Rank)> = self.acknowledged(&history.writes);
        if self.shows_stay {
            kept.extend(shown.iter().map(|shown| (shown.at, shown.rank)));
        }
        kept.sort_unstable();
        let mut kept = kept.into_iter().peekable();
        let mut least = (Stamp::ZERO, false, None);
        let mut older = Vec::new();
        for shown in shown {
            while let Some((_, rank)) = kept.next_if(|(at, _)| *at <= shown.read.asked.at) {
                least = least.max(rank);
            }
            if is_less(shown.at_most, least) && !is_damaged(&history.damages, shown) {
                older.push(self.violation(shown, false));
            }
        }
        older
    }

    /// The last look at all owners shows the winner of all that was acknowledged.
    fn lost(&self, writes: &[&Write], shown: &[Shown<'_>]) -> Option<Violation> {
        let last = shown.iter().max_by_key(|shown| shown.at)?;
        let kept = writes.iter().filter_map(|write| Some((write, self.rank_of(write)?)));
        let (write, rank) = kept.max_by_key(|(_, rank)| *rank)?;
        is_less(last.at_most, rank)
            .then(|| Violation::Lost { key: self.key.clone(), value: told(write.value.as_deref()) })
    }

    fn acknowledged(&self, writes: &[&Write]) -> Vec<(Duration, Rank)> {
        writes.iter().filter_map(|write| Some((write.acknowledged_at()?, self.rank_of(write)?))).collect()
    }

    /// What W owners hold once it is acknowledged. An answer that met an earlier attempt tells the
    /// dot alone, and the stores tell its stamp; nothing if neither does.
    fn rank_of(&self, write: &Write) -> Option<Rank> {
        write.acknowledged_at()?;
        let dot = write.dot?;
        let known = || {
            let mut all = self.versions.keys();
            all.find(|(_, own)| *own == dot).map(|(stamp, _)| *stamp)
        };
        let stamp = write.stamp.or_else(known)?;
        Some((stamp, write.value.is_none(), Some(dot)))
    }

    fn violation(&self, shown: &Shown<'_>, own: bool) -> Violation {
        Violation::StaleRead { key: self.key.clone(), value: told(shown.value), at: shown.at, own }
    }
}

/// Whether a version loses against another for all that is known.
fn is_less(rank: Rank, other: Rank) -> bool {
    match rank.2 {
        Some(_) => rank < other,
        None => (rank.0, rank.1) < (other.0, other.1),
    }
}

/// When the write of each value was asked, but for those that were refused.
fn begun<'a>(writes: &[&'a Write]) -> BTreeMap<&'a str, Duration> {
    let possible = writes.iter().filter(|write| write.is_possible());
    possible.filter_map(|write| Some((write.value.as_deref()?, write.asked.at))).collect()
}

fn is_damaged(damages: &[&Damage], shown: &Shown<'_>) -> bool {
    let mut damages = damages.iter();
    damages.any(|damage| damage.meets(shown.read.asked.at, shown.at))
}

fn told(value: Option<&str>) -> String {
    value.unwrap_or("a delete").to_owned()
}

#[cfg(test)]
mod tests;
