//! One key: its reads in the order in which they were asked, and what each had to show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Violation;
use super::covering::Covering;
use super::promise::Promise;
use super::unrecorded::replaceable_from;
use crate::history::{BucketKey, Damage, LostFact, Read, Write};

/// What happened to one key.
#[derive(Default)]
pub(super) struct KeyHistory<'a> {
    pub(super) writes: Vec<&'a Write>,
    pub(super) reads: Vec<&'a Read>,
    pub(super) damages: Vec<&'a Damage>,
}

/// The lifetime of one value.
#[derive(Clone, Copy, Debug)]
struct Lifetime {
    /// Its write was asked; never, if it was refused.
    possible_from: Duration,
    /// It was acknowledged, or shown.
    kept_from: Duration,
    /// A write that may be kept and that has seen it was asked.
    replaceable_from: Duration,
    /// One was asked that may take one attempt at it and leave another.
    returns_from: Duration,
    /// It is known to be gone.
    gone_from: Duration,
}

const NEVER: Duration = Duration::MAX;

impl Default for Lifetime {
    fn default() -> Self {
        Self { possible_from: NEVER, kept_from: NEVER, replaceable_from: NEVER, returns_from: NEVER, gone_from: NEVER }
    }
}

pub(super) struct Shown<'a> {
    read: &'a Read,
    pub(super) values: &'a [String],
    pub(super) at: Duration,
}

impl<'a> KeyHistory<'a> {
    /// All that is wrong, by what is promised of the key.
    pub(super) fn check(
        self,
        key: &BucketKey,
        promise: &Promise<'a>,
        extensions_write_after: Option<Duration>,
    ) -> Vec<Violation> {
        let mut shown: Vec<Shown<'_>> = self.reads.iter().filter_map(|read| shown(read)).collect();
        shown.sort_by_key(|shown| shown.read.asked.at);
        let covering = Covering::of(&self.writes, &self.reads, promise);
        let stays = shown.iter().filter(|shown| shown.read.strict).filter(|_| promise.shows_stay());
        let mut sweep = Sweep {
            key,
            lifetimes: self.lifetimes(&first_shown(stays), &covering, extensions_write_after),
            promise,
            covering,
            damages: self.damages,
            violations: Vec::new(),
        };
        sweep.run(&shown);
        sweep.violations
    }

    fn lifetimes(
        &self,
        first_shown: &BTreeMap<&'a str, Duration>,
        covering: &Covering<'a>,
        extensions_write_after: Option<Duration>,
    ) -> BTreeMap<&'a str, Lifetime> {
        let mut lifetimes: BTreeMap<&str, Lifetime> = BTreeMap::new();
        for write in self.writes.iter().filter(|write| write.is_possible()) {
            let shown = write.value.as_deref().and_then(|v| first_shown.get(v)).copied().unwrap_or(NEVER);
            let kept = write.acknowledged_at().unwrap_or(NEVER).min(shown);
            if let Some(value) = &write.value {
                let lifetime = lifetimes.entry(value).or_default();
                lifetime.possible_from = write.asked.at;
                lifetime.kept_from = lifetime.kept_from.min(kept);
                let replaceable = replaceable_from(write, extensions_write_after).unwrap_or(NEVER);
                lifetime.replaceable_from = lifetime.replaceable_from.min(replaceable);
            }
            for value in &write.covers {
                let lifetime = lifetimes.entry(value).or_default();
                lifetime.replaceable_from = lifetime.replaceable_from.min(write.asked.at);
                if covering.takes(write, value) {
                    lifetime.gone_from = lifetime.gone_from.min(kept)
                } else {
                    lifetime.returns_from = lifetime.returns_from.min(write.asked.at)
                }
            }
        }
        lifetimes
    }
}

/// When each value was shown first: most are shown many times, and cover many others.
fn first_shown<'a: 's, 's>(shown: impl Iterator<Item = &'s Shown<'a>>) -> BTreeMap<&'a str, Duration> {
    let mut first = BTreeMap::new();
    for Shown { values, at, .. } in shown {
        for value in *values {
            let first = first.entry(&**value).or_insert(*at);
            *first = (*first).min(*at);
        }
    }
    first
}

fn shown(read: &Read) -> Option<Shown<'_>> {
    let ended = read.ended.as_ref()?;
    let (values, at) = (ended.with.as_deref()?, ended.at);
    Some(Shown { read, values, at })
}

struct Sweep<'a> {
    key: &'a BucketKey,
    lifetimes: BTreeMap<&'a str, Lifetime>,
    promise: &'a Promise<'a>,
    covering: Covering<'a>,
    damages: Vec<&'a Damage>,
    violations: Vec<Violation>,
}

impl<'a> Sweep<'a> {
    fn run(&mut self, shown: &[Shown<'a>]) {
        let mut kept: Vec<(Duration, &str)> =
            self.lifetimes.iter().map(|(value, lifetime)| (lifetime.kept_from, *value)).collect();
        kept.sort_unstable();
        let mut kept = kept.into_iter().peekable();
        let mut waited_for: BTreeSet<&str> = BTreeSet::new();
        for shown in shown {
            let asked = shown.read.asked.at;
            while let Some((_, value)) = kept.next_if(|(from, _)| *from <= asked) {
                waited_for.insert(value);
            }
            self.values_alone(shown);
            self.own_context(shown);
            // One that asks fewer owners than its bucket does is held to its own context alone.
            if shown.read.strict && !self.is_damaged(shown) {
                self.missing(shown, &mut waited_for);
                self.returned(shown);
            }
        }
    }

    /// What no read may show, whatever happened before.
    fn values_alone(&mut self, shown: &Shown<'_>) {
        let at = shown.at;
        for (place, value) in shown.values.iter().enumerate() {
            let key = self.key.clone();
            let lifetime = self.lifetimes.get(&**value).copied().unwrap_or_default();
            if lifetime.possible_from > at {
                let value = value.clone();
                self.violations.push(Violation::Invented { key, value, at });
            } else if shown.values[..place].contains(value) {
                let value = value.clone();
                self.violations.push(Violation::DuplicateSibling { key, value, at });
            } else if let Some(beside) = self.covering.replaced_by(value, shown) {
                self.violations.push(Violation::FalseSibling { key, value: value.clone(), beside, at });
            }
        }
    }

    /// What the read's own context has seen is shown, or may be replaced; what it has seen
    /// replaced is not shown.
    fn own_context(&mut self, shown: &Shown<'_>) {
        for value in &shown.read.seen {
            let lifetime = self.lifetimes.get(&**value).copied().unwrap_or_default();
            if !shown.values.contains(value) && lifetime.replaceable_from > shown.at {
                self.missed(value, shown.at, true);
            }
        }
        let Some(context) = shown.read.context_in else {
            return;
        };
        for value in shown.values {
            let lifetime = self.lifetimes.get(&**value).copied().unwrap_or_default();
            if self.covering.has_seen_it_gone(context, value, lifetime.returns_from) {
                self.came_back(value, shown.at, true);
            }
        }
    }

    /// What was kept before the read was asked is shown, or may be replaced; if it is not
    /// shown, it is gone.
    fn missing(&mut self, shown: &Shown<'_>, waited_for: &mut BTreeSet<&'a str>) {
        let here = |value: &&str| shown.values.iter().any(|shown| shown == value);
        let gone: Vec<&str> = waited_for.iter().copied().filter(|v| !here(v)).collect();
        for value in gone {
            waited_for.remove(value);
            let Some(lifetime) = self.lifetimes.get_mut(value) else {
                continue;
            };
            if self.promise.shows_stay() && lifetime.returns_from > shown.at {
                lifetime.gone_from = lifetime.gone_from.min(shown.at);
            }
            if lifetime.replaceable_from <= shown.at {
                continue;
            }
            let during = (shown.read.asked.at, shown.at);
            if self.promise.excuses(LostFact::Value, value, during) {
                waited_for.insert(value);
            } else {
                self.missed(value, shown.at, false);
            }
        }
    }

    /// What was gone before the read was asked is not shown.
    fn returned(&mut self, shown: &Shown<'_>) {
        for value in shown.values {
            let lifetime = self.lifetimes.get(&**value).copied().unwrap_or_default();
            let during = (shown.read.asked.at, shown.at);
            let what = LostFact::Replacement;
            let may_be_back = || self.promise.excuses(what, value, during);
            if lifetime.gone_from <= shown.read.asked.at && !may_be_back() {
                self.came_back(value, shown.at, false);
            }
        }
    }

    fn came_back(&mut self, value: &str, at: Duration, own: bool) {
        if self.covering.is_new_to_an_owner(value, at) {
            return;
        }
        self.violations.push(Violation::Reappeared { key: self.key.clone(), value: value.to_owned(), at, own });
    }

    fn missed(&mut self, value: &str, at: Duration, own: bool) {
        self.violations.push(Violation::Missed { key: self.key.clone(), value: value.to_owned(), at, own });
    }

    fn is_damaged(&self, shown: &Shown<'_>) -> bool {
        let mut damages = self.damages.iter();
        damages.any(|damage| damage.meets(shown.read.asked.at, shown.at))
    }
}
