//! A counter with one version for each origin, as a PN-counter has one entry for each actor (Shapiro et al., "A
//! comprehensive study of Convergent and Commutative Replicated Data Types", 2011, section 3.1.3).
//!
//! Every start of a node draws new origins, so an owner folds the versions that all owners have into one base.

use std::collections::BTreeMap;

use super::share::{Base, Progress, Runs, Share};
use crate::failpoints::{self, PlantedBug};
use crate::limits::COUNTER_VERSIONS_MAX;
use crate::message::client::RequestError;
use crate::time::WallTime;
use crate::version::{
    ConflictRule, Dot, Extras, History, Origin, Record, RequestId, Stamp, Value, Version,
};

/// An increment of a counter.
#[derive(Clone, Copy, Debug)]
pub struct Increment {
    pub delta: i64,
    pub now: WallTime,
    /// The expiry of a counter that this increment begins; zero for none.
    pub expires_ms: u64,
}

/// The total; `None` if the counter has no visible version.
pub fn total(record: &Record, now: WallTime) -> Option<i128> {
    record
        .visible(now)
        .next()
        .map(|_| Shares::of(record.visible(now)).total())
}

/// Applies an increment with a new dot of `origin`, and returns that dot. `is_settled` tells whether a dot is at or below
/// the GC watermark. Nothing is minted for an increment that is refused.
pub fn increment(
    record: &mut Record,
    increment: Increment,
    origin: Origin,
    is_settled: impl Fn(Dot) -> bool,
    mut mint: impl FnMut() -> Dot,
) -> Result<Dot, RequestError> {
    let Increment {
        delta,
        now,
        expires_ms,
    } = increment;
    let before = total(record, now).unwrap_or(0);
    let after = before.saturating_add(delta.into());
    // A counter that concurrent increments have taken out of range may return to it.
    if i64::try_from(after).is_err() && after.unsigned_abs() > before.unsigned_abs() {
        return Err(RequestError::CounterOverflow {
            total: before.to_string(),
            delta,
        });
    }
    // A run keeps its expiry, and a new run joins the longest window. Zero is the longest of all.
    let windows = record.visible(now).map(|version| {
        (
            version.dot.origin == origin,
            version.extras.expires_ms.wrapping_sub(1),
        )
    });
    let expires_ms = windows
        .max()
        .map_or(expires_ms, |(_, expiry)| expiry.wrapping_add(1));
    if record.versions().len() > COUNTER_VERSIONS_MAX {
        fold(record, expires_ms, is_settled, &mut mint);
    }
    let own = record
        .visible(now)
        .filter(|version| version.dot.origin == origin && version.extras.expires_ms == expires_ms)
        .find_map(|version| match Share::of(version)? {
            Share::Run(first, progress) => Some((version.dot, first, progress.total)),
            Share::Base(_) => None,
        });
    let dot = mint();
    let (first, total) = own.map_or((dot, 0), |(_, first, total)| (first, total));
    let run = Share::Run(
        first,
        Progress {
            last: dot.counter,
            total: total.saturating_add(delta.into()),
        },
    );
    replace(
        record,
        own.map(|(replaced, ..)| replaced),
        &run,
        dot,
        expires_ms,
    );
    Ok(dot)
}

/// Replaces the bases and the settled runs by one base. Once a base is settled, this owner has every concurrent fold and
/// every later version of the folded runs, so the next base need not name those runs again.
fn fold(
    record: &mut Record,
    expires_ms: u64,
    is_settled: impl Fn(Dot) -> bool,
    mint: impl FnOnce() -> Dot,
) {
    let is_folded =
        |version: &&Version| is_settled(version.dot) && version.extras.expires_ms == expires_ms;
    let (folded, kept): (Vec<_>, Vec<_>) = record.live().partition(is_folded);
    let dots: Vec<_> = folded.iter().map(|version| version.dot).collect();
    let (folded, kept) = (Shares::of(folded.into_iter()), Shares::of(kept.into_iter()));
    if !kept.bases.is_empty() || dots.len() < COUNTER_VERSIONS_MAX / 2 {
        return;
    }
    let mut included = folded.latest();
    included.retain(|run, _| folded.runs.contains_key(run) || kept.runs.contains_key(run));
    let parent = folded.bases.last_key_value().map_or(
        Dot {
            origin: Origin(0),
            counter: 0,
        },
        |(dot, _)| *dot,
    );
    let sum = if failpoints::is_planted(PlantedBug::LoseFoldedIncrements) {
        0
    } else {
        folded.total()
    };
    replace(
        record,
        dots,
        &Share::Base(Base {
            parent,
            sum,
            included,
        }),
        mint(),
        expires_ms,
    );
}

fn replace(
    record: &mut Record,
    replaced: impl IntoIterator<Item = Dot>,
    share: &Share,
    dot: Dot,
    expires_ms: u64,
) {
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
        value: Value::Live {
            bytes: share.to_bytes(),
            attributes: None,
        },
        extras: Extras {
            expires_ms,
            ..Extras::default()
        },
    };
    record.write(version, ConflictRule::Siblings);
}

/// The decoded versions of a counter.
#[derive(Default)]
struct Shares {
    runs: Runs,
    bases: BTreeMap<Dot, Base>,
}

impl Shares {
    fn of<'a>(versions: impl Iterator<Item = &'a Version>) -> Self {
        let mut shares = Self::default();
        for version in versions {
            match Share::of(version) {
                Some(Share::Run(first, progress)) => _ = shares.runs.insert(first, progress),
                Some(Share::Base(base)) => _ = shares.bases.insert(version.dot, base),
                None => {}
            }
        }
        shares
    }

    /// The furthest progress of each run that a version or a base knows.
    fn latest(&self) -> Runs {
        let mut latest = self.runs.clone();
        for (run, progress) in self.bases.values().flat_map(|base| &base.included) {
            latest
                .entry(*run)
                .and_modify(|known| *known = (*known).max(*progress))
                .or_insert(*progress);
        }
        latest
    }

    /// Of concurrent folds only the last counts. Each run adds what that base does not include.
    fn total(&self) -> i128 {
        let winners: BTreeMap<Dot, &Base> = self
            .bases
            .values()
            .map(|base| (base.parent, base))
            .collect();
        let sum_of = |runs: &Runs| {
            runs.values()
                .fold(0, |sum: i128, run| sum.wrapping_add(run.total))
        };
        let bases = winners
            .values()
            .map(|base| base.sum.wrapping_sub(sum_of(&base.included)));
        bases.fold(sum_of(&self.latest()), i128::wrapping_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: WallTime = WallTime(1);

    /// Three owners that increment, restart and merge at random.
    struct Owners {
        records: [Record; 3],
        dots: [Dot; 3],
        /// The dots that all owners had at the start of the current GC round, and the owners' merges since then.
        round: (History, [[bool; 3]; 3]),
        settled: History,
    }

    impl Owners {
        fn merge(&mut self, into: usize, from: usize) {
            let other = self.records[from].clone();
            self.records[into].merge(&other, ConflictRule::Siblings);
            self.round.1[into][from] = true;
            if self.round.1.as_flattened().iter().all(|merged| *merged) {
                let mut common = History::new();
                for (origin, _) in self.records[0].history().covered() {
                    common.cover(
                        origin,
                        self.records
                            .iter()
                            .map(|record| record.history().up_to(origin))
                            .min()
                            .unwrap(),
                    );
                }
                self.settled = std::mem::replace(&mut self.round, (common, [[false; 3]; 3])).0;
            }
        }

        fn add(&mut self, owner: usize, delta: i64) {
            let (last, increment) = (
                &mut self.dots[owner],
                Increment {
                    delta,
                    now: NOW,
                    expires_ms: 0,
                },
            );
            let origin = last.origin;
            let mint = || {
                last.counter += 1;
                *last
            };
            super::increment(
                &mut self.records[owner],
                increment,
                origin,
                |dot| self.settled.contains(dot),
                mint,
            )
            .unwrap();
        }
    }

    #[test]
    fn concurrent_folds_lose_and_double_nothing_and_keep_the_record_small() {
        for seed in 0..20_u64 {
            let start = |number| Dot {
                origin: Origin(number),
                counter: 0,
            };
            let mut owners = Owners {
                records: Default::default(),
                dots: [1, 2, 3].map(start),
                round: Default::default(),
                settled: History::new(),
            };
            let (mut expected, mut most) = (0, 0);
            for step in 4..1500_u64 {
                let [kind, one, other, delta, ..] =
                    xxhash_rust::xxh3::xxh3_64_with_seed(&step.to_be_bytes(), seed).to_be_bytes();
                let (one, other, delta) = (
                    usize::from(one % 3),
                    usize::from(other % 3),
                    i64::from(delta) - 100,
                );
                match kind % 8 {
                    0 => owners.dots[one] = start(step),
                    1..4 => {
                        owners.add(one, delta);
                        expected += i128::from(delta);
                    }
                    _ => owners.merge(one, other),
                }
                most = most.max(owners.records[one].versions().len());
            }
            (1..3).for_each(|from| owners.merge(0, from));
            assert_eq!(
                total(&owners.records[0], NOW),
                Some(expected),
                "seed {seed}"
            );
            assert!(most < 100, "{most} versions with seed {seed}");
        }
    }

    #[test]
    fn an_overflow_is_refused_and_changes_nothing() {
        let (mut record, origin) = (Record::new(), Origin(1));
        let mut add = |delta, counter| {
            increment(
                &mut record,
                Increment {
                    delta,
                    now: NOW,
                    expires_ms: 0,
                },
                origin,
                |_| false,
                || Dot { origin, counter },
            )
        };
        add(i64::MAX, 1).unwrap();
        assert!(matches!(
            add(1, 2),
            Err(RequestError::CounterOverflow { .. })
        ));
        assert_eq!(total(&record, NOW), Some(i64::MAX.into()));
    }

    #[test]
    fn a_run_never_moves_into_the_next_window() {
        let add = |record: &mut Record, (origin, counter), now, expires_ms| {
            let (origin, now) = (Origin(origin), WallTime(now));
            increment(
                record,
                Increment {
                    delta: 1,
                    now,
                    expires_ms,
                },
                origin,
                |_| false,
                || Dot { origin, counter },
            )
            .unwrap();
        };
        let mut record = Record::new();
        add(&mut record, (1, 1), 10, 100);
        add(&mut record, (2, 1), 100, 200);
        add(&mut record, (1, 2), 99, 199);
        assert_eq!(total(&record, WallTime(150)), Some(1));
    }
}
