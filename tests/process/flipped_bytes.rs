//! Bits that the disk of one node flips, while it runs and while it is down.
//!
//! No client ever reads another value, from whichever node. A node that refuses its files says what to do, and the
//! cluster is whole again before the next flip. `make flips` has hundreds of them.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use cartwheel::message::client::RepairDescription;
use cartwheel_client::Bucket;
use futures::stream::{self, StreamExt};
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};

use crate::cluster::Cluster;
use crate::flips::{Flip, Kind};

/// The node whose disk flips bits.
const DAMAGED: u16 = 3;

/// Some dozens of blocks of a table.
const KEYS: usize = 300;

/// The values that change between two flips: they go to the log, and to further tables.
const CHANGES: usize = 30;

const AT_ONCE: usize = 16;

/// The longest time until all owners have the same records again.
const HEALING: Duration = Duration::from_secs(120);

/// The time after which a report that asks for an empty directory is followed: repairs may help until then.
const REPORTING: Duration = Duration::from_secs(10);

/// What became of a flip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// Nothing was noticed.
    Harmless,
    /// Records were corrupt, and came back from the other owners.
    Repaired,
    /// The node has ended by itself, and was started again.
    Ended,
    /// The node has refused to start without an argument, and was started with it.
    Accepted,
    /// The node has refused the whole directory, and began with an empty one.
    Replaced,
    /// The node has served without some of its records and has said so. Then it began with an empty directory.
    Reported,
}

#[tokio::test]
async fn disk_corruption_reaches_no_client_and_no_other_node() {
    let given = |name, default| std::env::var(name).map_or(default, |given| given.parse().unwrap());
    let from = given("CARTWHEEL_FLIPS_FROM", 0);
    let until = from + given("CARTWHEEL_FLIPS", 3);
    let mut run = Run::start().await;
    let mut outcomes = BTreeMap::<(Kind, Outcome), usize>::new();
    for number in from..until {
        let began = Instant::now();
        let Some((flip, outcome)) = run.flip(number).await else {
            continue;
        };
        println!("{number}: {flip}: {outcome:?} after {:?}", began.elapsed());
        *outcomes.entry((flip.kind, outcome)).or_default() += 1;
    }
    for ((kind, outcome), count) in outcomes {
        println!("{kind:?}, {outcome:?}: {count}");
    }
}

#[tokio::test]
async fn the_scrub_finds_a_flipped_byte_in_a_blob_file_and_repairs_its_record() {
    let mut cluster = Cluster::start().await;
    let large = |key| Vec::from_iter((0..64).flat_map(|part| value(key, part)));
    let bucket = cluster.client().await.bucket("default");
    for key in 0..20 {
        bucket.put(name(key), large(key)).w(3).await.unwrap();
    }
    // The first opening moves the records from the log into a blob file.
    for flips in [false, true] {
        cluster.interrupt(DAMAGED).await;
        if flips {
            let files = fs::read_dir(cluster.data_dir(DAMAGED)).unwrap().map(|file| file.unwrap().path());
            let file = files.filter(|file| file.extension().is_some_and(|own| own == "blob")).last().unwrap();
            let mut bytes = fs::read(&file).unwrap();
            bytes[10_000] ^= 1;
            fs::write(file, bytes).unwrap();
        }
        cluster.start_node(DAMAGED);
        cluster.serves(DAMAGED).await;
    }
    cluster.logs(DAMAGED, "a record is corrupt").await;
    let began = Instant::now();
    let damaged = cluster.client_of(DAMAGED).await;
    while !is_complete(&damaged.repair_now().await.unwrap(), began.elapsed()) {
        assert!(began.elapsed() < HEALING);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    cluster.kill(1).await;
    cluster.kill(2).await;
    for key in 0..20 {
        let found = damaged.bucket("default").get(name(key)).r(1).await.unwrap();
        assert!(found.value().unwrap().is_some_and(|found| *found == large(key)), "key {key}");
    }
}

/// A cluster, and the last acknowledged value of each key.
struct Run {
    cluster: Cluster,
    /// Of the nodes whose disks are intact.
    writer: Bucket,
    numbers: Vec<u64>,
    dice: StdRng,
}

impl Run {
    async fn start() -> Self {
        let cluster = Cluster::start().await;
        let endpoints = [cluster.endpoint(1), cluster.endpoint(2)].join(",");
        let writer = crate::cluster::client(&endpoints).await.bucket("default");
        let mut run = Self { cluster, writer, numbers: vec![0; KEYS], dice: StdRng::seed_from_u64(1) };
        run.write((0..KEYS).collect()).await;
        assert!(run.heal().await, "no disk is damaged yet");
        run
    }

    /// One flip in four meets a node that runs. It is started again in any case: then it reads all files.
    async fn flip(&mut self, number: usize) -> Option<(Flip, Outcome)> {
        let mut struck = None;
        if number.is_multiple_of(4) {
            struck = Flip::strike(number, &self.cluster.data_dir(DAMAGED));
            self.change().await;
            self.check(2).await;
        }
        let has_ended = !self.cluster.runs(DAMAGED);
        match number % 2 {
            _ if has_ended => _ = self.cluster.ends(DAMAGED).await,
            0 => self.cluster.kill(DAMAGED).await,
            _ => _ = self.cluster.interrupt(DAMAGED).await,
        }
        let struck = struck.or_else(|| Flip::strike(number, &self.cluster.data_dir(DAMAGED)));
        self.change().await;
        let mut outcome = self.start_again().await;
        self.check(2).await;
        if !self.heal().await {
            self.replace().await;
            assert!(self.heal().await, "an empty store can't be filled");
            outcome = Outcome::Reported;
        }
        if outcome == Outcome::Harmless && self.has_lost().await {
            outcome = Outcome::Repaired;
        }
        self.check(1).await;
        if has_ended && outcome < Outcome::Ended {
            outcome = Outcome::Ended;
        }
        // The file may have gone meanwhile: then this was but a restart.
        Some((struck?, outcome))
    }

    /// Lets the damaged node begin with an empty directory.
    async fn replace(&mut self) {
        self.cluster.kill(DAMAGED).await;
        fs::remove_dir_all(self.cluster.data_dir(DAMAGED)).unwrap();
        self.cluster.start_node(DAMAGED);
        self.cluster.serves(DAMAGED).await;
    }

    /// Starts the damaged node, and does what it says if it refuses.
    async fn start_again(&mut self) -> Outcome {
        let mut outcome = Outcome::Harmless;
        let mut arguments: &[&str] = &[];
        loop {
            let logged = self.cluster.logged(DAMAGED).len();
            self.cluster.start_node_with(DAMAGED, arguments);
            if self.cluster.serves_or_ends(DAMAGED).await {
                return outcome;
            }
            let said = self.cluster.logged(DAMAGED).split_off(logged);
            let advised = if said.contains("--accept-lost-writes") {
                arguments = &["--accept-lost-writes"];
                Outcome::Accepted
            } else if said.contains("empty directory") {
                fs::remove_dir_all(self.cluster.data_dir(DAMAGED)).unwrap();
                arguments = &[];
                Outcome::Replaced
            } else {
                panic!("no advice: {said}");
            };
            assert!(advised > outcome, "the advice did not help: {said}");
            outcome = advised;
        }
    }

    async fn change(&mut self) {
        let mut keys: Vec<usize> = (0..CHANGES).map(|_| self.dice.random_range(0..KEYS)).collect();
        keys.sort_unstable();
        keys.dedup();
        self.write(keys).await;
    }

    /// Replaces the values of keys.
    async fn write(&mut self, keys: Vec<usize>) {
        let writes = stream::iter(&keys).map(|key| {
            let (bucket, next) = (&self.writer, self.numbers[*key] + 1);
            async move {
                let context = bucket.get(name(*key)).send().await.unwrap().context;
                let put = bucket.put(name(*key), value(*key, next)).context(&context);
                put.send().await.unwrap();
            }
        });
        writes.buffer_unordered(AT_ONCE).collect::<()>().await;
        keys.into_iter().for_each(|key| self.numbers[key] += 1);
    }

    /// Reads every key from every node that runs, with so many owners replying.
    async fn check(&mut self, r: u8) {
        for node in 1..=3 {
            if !self.cluster.runs(node) {
                continue;
            }
            let bucket = self.cluster.client_of(node).await.bucket("default");
            let reads = stream::iter(self.numbers.iter().enumerate()).map(|(key, number)| {
                let read = bucket.get(name(key)).r(r).send();
                async move {
                    let found = read.await.unwrap_or_else(|error| panic!("{key} from {node}: {error}"));
                    let is_right = found.value().ok().flatten().is_some_and(|found| *found == value(key, *number));
                    assert!(is_right, "{key} from {node}: {:?}", found.values);
                }
            });
            reads.buffer_unordered(AT_ONCE).collect::<()>().await;
        }
    }

    /// Waits until every node has all that the others have. Returns false if one keeps saying that the files of a node
    /// have to go.
    async fn heal(&self) -> bool {
        let began = Instant::now();
        for node in [DAMAGED, 1, 2] {
            let client = self.cluster.client_of(node).await;
            let asked = Instant::now();
            loop {
                // Again and again: a peer that still delivers hints is left out.
                let described = client.repair_now().await.unwrap();
                if is_complete(&described, asked.elapsed()) {
                    break;
                }
                let mut errors = described.peers.iter().filter_map(|peer| peer.error.as_ref());
                let is_advised = errors.any(|error| error.contains("empty directory"));
                if is_advised && asked.elapsed() > REPORTING {
                    return false;
                }
                assert!(began.elapsed() < HEALING, "node {node}: {described:?}");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        true
    }

    /// Whether the damaged node has found corrupt records since its start.
    async fn has_lost(&self) -> bool {
        let client = self.cluster.client_of(DAMAGED).await;
        client.counters().await.unwrap().replicas.corrupt > 0
    }
}

/// Whether a node has everything that each other node had within this time.
fn is_complete(repair: &RepairDescription, within: Duration) -> bool {
    let since = |complete_ms: u64| u128::from(complete_ms) <= within.as_millis();
    let mut peers = repair.peers.iter();
    repair.missing_slices == 0 && peers.all(|peer| peer.complete_ms.is_some_and(since))
}

fn name(key: usize) -> String {
    format!("cart-{key}")
}

/// Half a kilobyte that no other key has, nor this one at another time. It can't be compressed.
fn value(key: usize, number: u64) -> Vec<u8> {
    let mut bytes = vec![0; 512];
    StdRng::seed_from_u64(number << 32 | key as u64).fill_bytes(&mut bytes);
    bytes
}
