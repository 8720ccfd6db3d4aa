//! A model of the entries of local indexes (INDEXES.md, "Local indexes"), searched exhaustively.
//!
//! One item on three owners gets some writes. Each may move the item to another
//! index key, and may reach any owner at any time, or never. Each quorum must have an entry for the value of the last
//! write that was acknowledged or read, and for the value of its intent, whose transaction may have committed.

use std::collections::BTreeSet;

const WRITES: usize = 3;

const QUORUMS: [[usize; 2]; 3] = [[0, 1], [0, 2], [1, 2]];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A record has the entry of its intent too.
    AnIntentHasAnEntry,
    /// An entry that a new record does not need becomes a removal.
    AnEntryLeavesARemoval,
    /// A removal is purged only after a get has returned a later record.
    AGetPrecedesThePurge,
}

/// The index keys of a record's value and of its intent, each a bit of a set; 0 for none.
type Record = (u8, u8);

const RECORDS: [Record; 5] = [(0, 0), (1, 0), (2, 0), (1, 2), (0, 1)];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    ballot: usize,
    /// For each ballot, the index keys that have a removal after it.
    removals: [u8; WRITES + 1],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    /// By ballot; ballot 0 is no record.
    records: [Record; WRITES + 1],
    proposed: usize,
    owners: [Owner; 3],
    /// The highest ballot that a quorum has held at once, and that a client may therefore have seen.
    chosen: usize,
}

impl World {
    fn entries(self, ballot: usize, without: Option<Rule>) -> u8 {
        let (value, intent) = self.records[ballot];
        if without == Some(Rule::AnIntentHasAnEntry) { value } else { value | intent }
    }

    fn successors(self, without: Option<Rule>) -> Vec<Self> {
        let mut next = Vec::new();
        for record in RECORDS.into_iter().filter(|_| self.proposed < WRITES) {
            let mut world = Self { proposed: self.proposed + 1, ..self };
            world.records[world.proposed] = record;
            next.push(world);
        }
        for (at, owner) in self.owners.into_iter().enumerate() {
            // An Accept, or a copy by anti-entropy.
            for ballot in owner.ballot + 1..=self.proposed {
                let mut world = self;
                world.owners[at].ballot = ballot;
                if without != Some(Rule::AnEntryLeavesARemoval) {
                    world.owners[at].removals[owner.ballot] =
                        self.entries(owner.ballot, without) & !self.entries(ballot, without);
                }
                if world.owners.iter().filter(|other| other.ballot == ballot).count() >= 2 {
                    world.chosen = world.chosen.max(ballot);
                }
                next.push(world);
            }
            for ballot in 0..owner.ballot {
                if ballot < self.chosen || without == Some(Rule::AGetPrecedesThePurge) {
                    let mut world = self;
                    world.owners[at].removals[ballot] = 0;
                    next.push(world);
                }
            }
        }
        next
    }

    fn hides_the_item(self, without: Option<Rule>) -> bool {
        let (value, intent) = self.records[self.chosen];
        QUORUMS.into_iter().any(|quorum| {
            let mut found = 0;
            for owner in quorum.map(|at| self.owners[at]) {
                found |= owner.removals.into_iter().fold(self.entries(owner.ballot, without), |all, keys| all | keys);
            }
            (value | intent) & !found != 0
        })
    }
}

/// The number of reachable worlds; `None` if a query can miss the item.
fn search(without: Option<Rule>) -> Option<usize> {
    let (mut seen, mut open) = (BTreeSet::from([World::default()]), vec![World::default()]);
    while let Some(world) = open.pop() {
        if world.hides_the_item(without) {
            return None;
        }
        open.extend(world.successors(without).into_iter().filter(|next| seen.insert(*next)));
    }
    Some(seen.len())
}

#[test]
fn with_all_rules_every_quorum_has_the_entries_of_the_chosen_record() {
    assert!(search(None).is_some_and(|worlds| worlds > 1000));
}

#[test]
fn without_any_one_rule_a_query_misses_the_item() {
    for rule in [Rule::AnIntentHasAnEntry, Rule::AnEntryLeavesARemoval, Rule::AGetPrecedesThePurge] {
        assert_eq!(search(Some(rule)), None, "{rule:?}");
    }
}
