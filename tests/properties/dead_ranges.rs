//! A model of the dead ranges of queries (TRANSACTIONS.md, "Dead ranges"), searched exhaustively.
//!
//! One register on three owners gets a put, a delete, a put and a delete, each of which may reach any owner at any time,
//! or never. A read must not return a state that is older than an acknowledged write, or than an earlier read.

use std::collections::BTreeSet;

/// A state of the register is the number of its last write; 0 is no record.
const WRITES: u8 = 4;

const QUORUMS: [[usize; 2]; 3] = [[0, 1], [0, 2], [1, 2]];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// An owner skips only a tombstone that a query has found on a quorum.
    OnlyConfirmedTombstones,
    /// A write takes its key out of the dead range.
    AWriteSplitsTheRange,
    /// A check takes a key out of its range if the key was written after the check's read.
    ACheckNotesWrites,
    /// A tombstone in a range that another owner has skipped needs a round that skips nothing.
    ASkippedKeyIsReadAgain,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    record: u8,
    is_dead: bool,
    /// Whether a check has read the key as dead, and has not ended.
    is_checking: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    owners: [Owner; 3],
    /// A bit for each confirmed tombstone. Its confirmation may reach an owner at any later time.
    confirmed: u8,
    /// The oldest state that a read may still return.
    floor: u8,
}

fn is_absent(record: u8) -> bool {
    record.is_multiple_of(2)
}

impl World {
    /// The worlds after each possible step; `None` if a read can return too old a state.
    fn successors(self, without: Option<Rule>) -> Option<Vec<Self>> {
        let mut next = Vec::new();
        for at in 0..3 {
            for owner in self.steps_of(self.owners[at], without) {
                let mut world = self;
                world.owners[at] = owner;
                // A write is acknowledged once a quorum has it.
                if world.owners.iter().filter(|other| other.record == owner.record).count() >= 2 {
                    world.floor = world.floor.max(owner.record);
                }
                next.push(world);
            }
        }
        for quorum in QUORUMS {
            for skips in [false, true] {
                next.push(self.after_query(quorum, skips, without)?);
            }
        }
        Some(next)
    }

    fn steps_of(self, owner: Owner, without: Option<Rule>) -> Vec<Owner> {
        // A restart or an eviction.
        let mut steps = vec![Owner { record: owner.record, ..Owner::default() }];
        for record in owner.record + 1..=WRITES {
            steps.push(Owner {
                record,
                is_dead: owner.is_dead && without == Some(Rule::AWriteSplitsTheRange),
                is_checking: owner.is_checking && without == Some(Rule::ACheckNotesWrites),
            });
        }
        // The tombstones of other keys may put a key without a record into a dead range.
        let is_confirmed = self.confirmed & (1 << owner.record) != 0 || without == Some(Rule::OnlyConfirmedTombstones);
        if owner.record == 0 || is_absent(owner.record) && is_confirmed {
            steps.push(Owner { is_checking: true, ..owner });
        }
        if owner.is_checking {
            steps.push(Owner { is_dead: true, is_checking: false, ..owner });
        }
        steps
    }

    /// A round of a query. One that does not skip stands for a get too.
    fn after_query(mut self, quorum: [usize; 2], skips: bool, without: Option<Rule>) -> Option<Self> {
        let owners = quorum.map(|at| self.owners[at]);
        let sent = owners.map(|owner| if skips && owner.is_dead { 0 } else { owner.record });
        let (older, newer) = (sent[0].min(sent[1]), sent[0].max(sent[1]));
        let newest = owners[0].record.max(owners[1].record);
        let has_dead_range = owners.iter().any(|owner| owner.is_dead);
        if skips && has_dead_range && older == 0 && is_absent(newer) {
            if newer > 0 && without != Some(Rule::ASkippedKeyIsReadAgain) {
                return Some(self);
            }
            // The page lacks the key, which is right if the key is absent at the floor, or in a later state that is read.
            if !is_absent(self.floor) {
                if !is_absent(newest) || newest < self.floor {
                    return None;
                }
                self.floor = newest;
            }
            return Some(self);
        }
        let is_reported = !skips && older == 0 && owners.iter().any(|owner| owner.is_dead && owner.record == newer);
        if older != newer && !(is_reported && is_absent(newer)) {
            // A get writes the newer state to its quorum before it returns.
            for at in quorum {
                if self.owners[at].record < newest {
                    self.owners[at] = Owner { record: newest, ..Owner::default() };
                }
            }
        } else if is_absent(newer) {
            self.confirmed |= 1 << newer;
        }
        if newest < self.floor {
            return None;
        }
        Some(Self { floor: newest, ..self })
    }
}

/// The number of reachable worlds; `None` if a read can return too old a state.
fn search(without: Option<Rule>) -> Option<usize> {
    let (mut seen, mut open) = (BTreeSet::from([World::default()]), vec![World::default()]);
    while let Some(world) = open.pop() {
        for next in world.successors(without)? {
            if seen.insert(next) {
                open.push(next);
            }
        }
    }
    Some(seen.len())
}

#[test]
fn with_all_rules_no_read_returns_an_old_state() {
    assert!(search(None).is_some_and(|worlds| worlds > 1000));
}

#[test]
fn without_any_one_rule_a_read_returns_an_old_state() {
    use Rule::*;
    for rule in [OnlyConfirmedTombstones, AWriteSplitsTheRange, ACheckNotesWrites, ASkippedKeyIsReadAgain] {
        assert_eq!(search(Some(rule)), None, "{rule:?}");
    }
}
