//! Tests of followers under faults: the follower of every owner gets each acknowledged write, or a
//! mark that changes of that time may be missing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use cartwheel_simulation::{ClientResult, Cluster, FaultKind, Mix, millis, secs};
use change_feed::{Change, Changes, Cursor};

use super::{ask, keys, simulation};

const WRITES: u32 = 60;

/// More than the delay between an accepted record and its change in the feed.
const LATE: Duration = secs(3);

/// An acknowledged write: the time of its request, and the time from which all nodes have it.
struct Written {
    key: String,
    asked: Duration,
    everywhere: Duration,
}

/// The changes that the follower of one node got.
#[derive(Default)]
struct Followed {
    keys: BTreeSet<String>,
    /// Periods in which changes may be missing.
    missed: Vec<(Duration, Duration)>,
}

impl Followed {
    /// Adds a reply. Returns whether it was the last, and the next cursor.
    fn add(&mut self, reply: Changes, missed: (Duration, Duration)) -> (bool, Cursor) {
        let (changes, next) = match reply {
            Changes::Since(changes, next) => (changes, next),
            Changes::BeginAgain(oldest) => (vec![Change::Missed], oldest),
        };
        self.keys.extend(keys(&changes));
        let gaps = changes.iter().filter(|change| **change == Change::Missed);
        self.missed.extend(gaps.map(|_| missed));
        (changes.is_empty(), next)
    }
}

/// A run with the observations of its clients.
#[derive(Clone, Default)]
struct Run {
    written: Rc<RefCell<Vec<Written>>>,
    is_over: Rc<Cell<bool>>,
    followed: [Rc<RefCell<Followed>>; 3],
}

impl Run {
    fn of(seed: u64, mix: Mix) -> Self {
        let run = Self::default();
        let writer = run.clone();
        let mut simulation =
            simulation(seed, "keep = 1000").client("writer", |cluster| async move { writer.write(cluster).await });
        for (node, followed) in (1..).zip(run.followed.clone()) {
            let (name, is_over) = (format!("follower of {node}"), Rc::clone(&run.is_over));
            simulation = simulation
                .client(name, move |cluster| async move { follow_node(cluster, node, &followed, &is_over).await });
        }
        // The clients hold the observations, so they must not be killed.
        let mix = mix.weight(FaultKind::KillClient, 0);
        simulation.faults(mix).run().assert_clean();
        run
    }

    /// Writes each key once, and reads it until all owners have it.
    async fn write(self, cluster: Cluster) -> ClientResult {
        let bucket = cluster.client().await.bucket();
        cluster.until(secs(1)).await;
        let (mut begun, mut open) = (0, Vec::new());
        while begun < WRITES || !open.is_empty() {
            if begun < WRITES {
                let (key, asked) = (format!("key {begun:03}"), cluster.now());
                begun += 1;
                if bucket.put(&key, "value").await.is_ok() {
                    open.push((key, asked));
                }
            }
            for (key, asked) in std::mem::take(&mut open) {
                match bucket.get(&key).r(3).timeout(millis(200)).await {
                    Ok(_) => self.written.borrow_mut().push(Written { key, asked, everywhere: cluster.now() }),
                    Err(_) => open.push((key, asked)),
                }
            }
            cluster.sleep(millis(200)).await;
        }
        cluster.sleep(LATE).await;
        self.is_over.set(true);
        Ok(())
    }

    /// Counts the writes that a follower missed. Each must be in a period marked as missing.
    fn unseen(&self, seed: u64) -> usize {
        let mut unseen = 0;
        for (node, followed) in (1..).zip(&self.followed) {
            let followed = followed.borrow();
            for write in self.written.borrow().iter() {
                if followed.keys.contains(&write.key) {
                    continue;
                }
                let meets = |missed: &(Duration, Duration)| missed.0 <= write.everywhere && write.asked <= missed.1;
                let Written { key, asked, .. } = write;
                assert!(
                    followed.missed.iter().any(meets),
                    "seed {seed}: {key} of {asked:?} is missing at node {node} without a mark: {:?}",
                    followed.missed
                );
                unseen += 1;
            }
        }
        unseen
    }
}

/// Follows a node at random intervals until all writes are done.
async fn follow_node(cluster: Cluster, node: u64, followed: &RefCell<Followed>, is_over: &Cell<bool>) -> ClientResult {
    let client = cluster.client().await;
    let (mut dice, mut cursor, mut complete_at) = (cluster.dice(), None, Duration::ZERO);
    loop {
        let (was_over, asked) = (is_over.get(), cluster.now());
        let answer = ask(client.unrecorded(), node, cursor).await;
        let missed = (complete_at.saturating_sub(LATE), cluster.now());
        let (is_all, next) = followed.borrow_mut().add(answer, missed);
        cursor = Some(next);
        if is_all && was_over {
            return Ok(());
        } else if is_all {
            complete_at = asked;
            cluster.sleep(millis(dice.below(4_000))).await;
        }
    }
}

/// Runs a mix with ten seeds. At most this percentage of writes may be missed, each with a mark.
fn no_change_is_missing_without_a_mark(mix: impl Fn() -> Mix, unseen_percent_max: usize) {
    let (mut written, mut unseen) = (0, 0);
    for seed in 0..10 {
        let run = Run::of(seed, mix());
        written += 3 * run.written.borrow().len();
        unseen += run.unseen(seed);
    }
    assert!(unseen * 100 <= written * unseen_percent_max, "{unseen} of {written} were missed with a mark");
}

#[test]
fn every_gap_in_the_feed_is_marked_under_partitions_and_crashes() {
    no_change_is_missing_without_a_mark(Mix::everyday, 1);
}

#[test]
fn every_gap_in_the_feed_is_marked_when_disks_are_rolled_back_or_lost() {
    let mix = || Mix::bad_disks().weight(FaultKind::RollBack, 30);
    no_change_is_missing_without_a_mark(mix, 1);
}

#[test]
fn no_change_is_missing_under_partitions_alone() {
    let mix = || {
        let mix = Mix::empty().weight(FaultKind::Cut, 15);
        mix.weight(FaultKind::Hold, 10)
    };
    for seed in 0..10 {
        let run = Run::of(seed, mix());
        assert_eq!(run.unseen(seed), 0, "seed {seed}");
        for followed in &run.followed {
            let missed = followed.borrow().missed.len();
            assert_eq!(missed, 1, "seed {seed}: only the start is marked");
        }
    }
}
