use std::collections::{BTreeMap, BTreeSet};

use super::*;

const NOW: WallTime = WallTime(1);

/// One owner, with the dumb twin of its record: every increment that it knows, and those that it knows as deleted.
#[derive(Clone)]
struct Replica {
    record: Record,
    minter: Minter,
    increments: BTreeMap<Dot, i64>,
    deleted: BTreeSet<Dot>,
}

#[derive(Clone)]
struct Minter {
    last: Dot,
    settled: History,
}

impl Owner for Minter {
    fn origin(&self) -> Origin {
        self.last.origin
    }

    fn mint(&mut self) -> Dot {
        self.last.counter += 1;
        self.last
    }

    fn is_settled(&self, dot: Dot) -> bool {
        self.settled.contains(dot)
    }
}

impl Replica {
    fn new(origin: u64) -> Self {
        let minter = Minter { last: Dot { origin: Origin(origin), counter: 0 }, settled: History::new() };
        Self { record: Record::new(), minter, increments: BTreeMap::new(), deleted: BTreeSet::new() }
    }

    fn add_at(&mut self, delta: i64, now: WallTime, expires_ms: u64) -> Result<(), RequestError> {
        let dot = increment(&mut self.record, Increment { delta, now, expires_ms }, &mut self.minter)?;
        self.increments.insert(dot, delta);
        Ok(())
    }

    fn add(&mut self, delta: i64) {
        self.add_at(delta, NOW, 0).unwrap();
    }

    fn context(&self) -> Context {
        Context { observed: Some(observed(&self.record)), ..self.record.context() }
    }

    fn delete(&mut self, read: &Self) -> Result<(), RequestError> {
        delete(&mut self.record, &read.context(), &mut self.minter)?;
        self.deleted.extend(read.increments.keys().chain(&read.deleted));
        Ok(())
    }

    fn merge(&mut self, other: &Self) {
        self.record.merge(&other.record, ConflictRule::Siblings);
        self.increments.extend(&other.increments);
        self.deleted.extend(&other.deleted);
    }

    fn total(&self) -> Option<i128> {
        total(&self.record, NOW)
    }

    fn expected(&self) -> Option<i128> {
        let kept = self.increments.iter().filter(|(dot, _)| !self.deleted.contains(dot));
        kept.map(|(_, delta)| i128::from(*delta)).reduce(i128::wrapping_add)
    }
}

/// Three owners with rounds of tombstone GC.
struct Owners {
    replicas: [Replica; 3],
    /// The dots that all owners had at the start of the current round, and the owners' merges since then.
    round: (History, [[bool; 3]; 3]),
    rounds: u32,
}

impl Owners {
    fn merge(&mut self, into: usize, from: usize) {
        let other = self.replicas[from].clone();
        self.replicas[into].merge(&other);
        self.round.1[into][from] = true;
        if self.round.1.as_flattened().iter().all(|merged| *merged) {
            let mut common = History::new();
            for (origin, _) in self.replicas[0].record.history().covered() {
                let known = self.replicas.iter().map(|replica| replica.record.history().up_to(origin));
                common.cover(origin, known.min().unwrap());
            }
            let settled = std::mem::replace(&mut self.round, (common, [[false; 3]; 3])).0;
            self.replicas.iter_mut().for_each(|replica| replica.minter.settled = settled.clone());
            self.rounds += 1;
        }
    }
}

#[test]
fn a_counter_stays_exact_and_small_through_deletes_restarts_and_folds() {
    let mut bases = 0;
    for seed in 0..60_u64 {
        let mut owners = Owners { replicas: [1, 2, 3].map(Replica::new), round: Default::default(), rounds: 0 };
        let mut read: Option<(Replica, u32)> = None;
        for step in 4..1200_u64 {
            let [kind, one, other, delta, rare, ..] = xxh3_64_with_seed(&step.to_be_bytes(), seed).to_be_bytes();
            let (one, other) = (usize::from(one % 3), usize::from(other % 3));
            match kind % 9 {
                0 => owners.replicas[one].minter.last = Dot { origin: Origin(step), counter: 0 },
                1..4 => owners.replicas[one].add(i64::from(delta) - 100),
                4 if u64::from(rare) < seed * seed / 14 => match read.take() {
                    // A context that has outlived a round may be refused.
                    Some((read, round)) if round == owners.rounds => owners.replicas[one].delete(&read).unwrap(),
                    _ => read = Some((owners.replicas[one].clone(), owners.rounds)),
                },
                _ => owners.merge(one, other),
            }
            let Replica { record, .. } = &owners.replicas[one];
            assert_eq!(owners.replicas[one].total(), owners.replicas[one].expected(), "seed {seed}, step {step}");
            assert!(record.values_len() < 12_000, "{} bytes with seed {seed}", record.values_len());
            bases += Shares::of(record.versions()).runs.keys().filter(|run| run.counter == BASE).count();
        }
    }
    assert!(bases > 1_000, "{bases}");
}

#[test]
fn a_counter_delete_removes_only_the_observed_increments_on_any_owner() {
    for (adds, deletes) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let mut replicas = [1, 2].map(Replica::new);
        replicas[0].add(1000);
        let read = replicas[0].clone();
        replicas[adds].add(1);
        replicas[deletes].delete(&read).unwrap();
        let [mut one, other] = replicas;
        one.merge(&other);
        assert_eq!(one.total(), Some(1));
        one.delete(&one.clone()).unwrap();
        assert_eq!(one.total(), None);
        assert!(one.record.is_purgeable(|_| true));
    }
}

#[test]
fn a_counter_delete_refuses_a_context_from_before_a_fold_or_of_an_increment() {
    let mut replica = Replica::new(1);
    replica.add(1);
    let read = replica.clone();
    for origin in 2..30 {
        replica.minter = Minter { settled: replica.record.history().clone(), ..Replica::new(origin).minter };
        replica.add(1);
    }
    assert_eq!(replica.delete(&read), Err(ContextError::Folded.into()));
    let blind = delete(&mut replica.record, &read.record.context(), &mut replica.minter);
    assert_eq!((blind.err(), replica.total()), (Some(RequestError::ContextRequired), Some(29)));
}

#[test]
fn merging_the_increments_of_a_lost_node_is_idempotent() {
    let (mut lost, mut cluster) = (Replica::new(1), Replica::new(2));
    lost.add(100);
    cluster.merge(&lost);
    lost.add(20);
    cluster.add(3);
    let (sum, value) = unobserved(&lost.record, &cluster.context(), NOW).unwrap().unwrap();
    for _ in 0..2 {
        merge(&mut cluster.record, &value, 0, &mut cluster.minter).unwrap();
        assert_eq!((sum, cluster.total()), (20, Some(123)));
    }
    assert_eq!(unobserved(&lost.record, &cluster.context(), NOW), Ok(None));
    assert_eq!(merge(&mut cluster.record, b"no shares", 0, &mut cluster.minter), None);
}

#[test]
fn counter_increments_of_a_lost_node_are_not_merged_once_folded_into_a_base() {
    let (mut lost, mut cluster) = (Replica::new(1), Replica::new(2));
    lost.add(1000);
    cluster.merge(&lost);
    lost.add(1);
    for origin in 3..3 + 4 * COUNTER_VERSIONS_MAX as u64 {
        let mut restarted = Replica::new(origin);
        restarted.merge(&cluster);
        restarted.minter.settled = cluster.record.history().clone();
        restarted.add(0);
        cluster = restarted;
        let missing = unobserved(&lost.record, &cluster.context(), NOW);
        std::assert_matches!(missing, Ok(Some((1, _))) | Err(FoldedSince { total: 1001 }));
    }
    assert!(unobserved(&lost.record, &cluster.context(), NOW).is_err());
}

#[test]
fn a_counter_overflow_is_refused_and_changes_nothing() {
    let mut replica = Replica::new(1);
    replica.add(i64::MAX);
    std::assert_matches!(replica.add_at(1, NOW, 0), Err(RequestError::CounterOverflow { .. }));
    assert_eq!(replica.total(), Some(i64::MAX.into()));
}

#[test]
fn an_increment_in_an_old_ttl_window_expires_with_that_window() {
    let [mut one, mut other] = [1, 2].map(Replica::new);
    one.add_at(1, WallTime(10), 100).unwrap();
    other.add_at(1, WallTime(100), 200).unwrap();
    one.merge(&other);
    one.add_at(1, WallTime(99), 199).unwrap();
    assert_eq!(total(&one.record, WallTime(150)), Some(1));
}
