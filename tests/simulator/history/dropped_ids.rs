//! The ids of puts whose values were replaced: a record remembers so many of them, and drops the
//! oldest. An attempt that turns up then is a value like any other. That is no excuse for an owner that has stored
//! the put as a retried one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::limits::DEDUP_IDS_MAX;
use cartwheel::version::{Dot, Record, RequestId};

/// One attempt at a put.
#[derive(Clone, Debug)]
struct Attempt {
    value: String,
    request: RequestId,
    dot: Dot,
}

/// The ids that the owners of one key have dropped.
#[derive(Debug, Default)]
pub struct DroppedIds {
    attempts: Vec<Attempt>,
    dots: BTreeSet<Dot>,
    /// The puts that each owner has stored as retried.
    retried: BTreeSet<(u64, RequestId)>,
    /// By owner, how many attempts it was compared with, and those among them that it has not
    /// dropped.
    kept: BTreeMap<u64, (usize, Vec<Attempt>)>,
    /// By value and owner, when it was dropped.
    dropped: BTreeMap<String, BTreeMap<u64, Duration>>,
}

impl DroppedIds {
    /// Notes an attempt at a put.
    pub(crate) fn attempt(&mut self, value: &str, request: RequestId, dot: Dot) {
        if self.dots.insert(dot) {
            let value = value.to_owned();
            self.attempts.push(Attempt { value, request, dot });
        }
    }

    /// Looks at what an owner stores since that time.
    pub(crate) fn look(&mut self, owner: u64, record: &Record, since: Duration) {
        let retried = record.versions().iter().filter(|version| version.repeated);
        self.retried.extend(retried.map(|version| (owner, version.request)));
        if record.dedup_ids().len() < DEDUP_IDS_MAX {
            return;
        }
        let (compared, kept) = self.kept.entry(owner).or_default();
        kept.extend_from_slice(&self.attempts[*compared..]);
        *compared = self.attempts.len();
        let is_dropped = |attempt: &Attempt| {
            // A live version of the put without this dot was minted after the id had been dropped.
            let is_live = record.dots().any(|dot| dot == attempt.dot);
            let is_gone = record.history().contains(attempt.dot) && !is_live;
            let is_retried = self.retried.contains(&(owner, attempt.request));
            is_gone && !is_retried && !record.dedup_ids().contains(attempt.request)
        };
        for attempt in kept.extract_if(.., |attempt| is_dropped(attempt)) {
            let owners = self.dropped.entry(attempt.value).or_default();
            owners.entry(owner).or_insert(since);
        }
    }

    /// How many owners had dropped the id of a value's put by that time.
    pub(crate) fn owners(&self, value: &str, by: Duration) -> usize {
        self.dropped.get(value).into_iter().flatten().filter(|(_, since)| **since <= by).count()
    }
}
