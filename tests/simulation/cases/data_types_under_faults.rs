//! Bucket changes, expiry, ordered keys, conditions, sets and counters under random faults and layout changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{BucketPolicy, Client, Error, ValueType};
use cartwheel_simulation::{
    ClientResult, Cluster, Dice, Fault, Mix, Simulation, change_layouts, millis, secs,
};
use futures::TryStreamExt;

const FAULTS_END: Duration = secs(20);

/// The time in which hints and anti-entropy must bring every acknowledged write to a read.
const HEALING: Duration = secs(35);

/// What the acknowledged and the attempted writes allow in the end. The promises outlive a killed client.
#[derive(Default)]
struct Promises {
    rounds: u64,
    acknowledged: i64,
    attempted: i64,
    added: BTreeSet<Bytes>,
    removed: BTreeSet<Bytes>,
    /// The values that each key of `files` must have.
    values: BTreeMap<Bytes, BTreeSet<Bytes>>,
    expired: BTreeSet<Bytes>,
    /// The keys of `drafts` that were acknowledged before an acknowledged truncation began.
    truncated: BTreeSet<Bytes>,
    drafts: BTreeSet<Bytes>,
}

#[derive(Clone, Default)]
struct Shared(Rc<RefCell<Promises>>);

async fn create_buckets(cluster: &Cluster, client: &Client) {
    for (name, value_type) in [
        ("visits", ValueType::Counter),
        ("carts", ValueType::Set),
        ("files", ValueType::Bytes),
        ("drafts", ValueType::Bytes),
    ] {
        let (name, ordered) = (name.to_owned(), value_type == ValueType::Bytes);
        let policy = BucketPolicy {
            name,
            value_type,
            ordered,
            ..BucketPolicy::default_bucket(3)
        };
        while client.create_bucket(policy.clone()).await.is_err() {
            cluster.sleep(millis(200)).await;
        }
    }
}

impl Shared {
    async fn count(&self, client: &Client) {
        self.0.borrow_mut().attempted += 1;
        if client.bucket("visits").counter("home").add(1).await.is_ok() {
            self.0.borrow_mut().acknowledged += 1;
        }
    }

    async fn shop(&self, client: &Client, round: u64) {
        let (name, cart) = (
            Bytes::from(round.to_string()),
            client.bucket("carts").set("cart"),
        );
        if round.is_multiple_of(2) {
            if cart.add(&name).await.is_ok() {
                self.0.borrow_mut().added.insert(name);
            }
        // Strict quorums overlap, so the remove observes the add.
        } else if cart.add(&name).strict().await.is_ok()
            && cart.remove(&name).strict().await.is_ok()
        {
            self.0.borrow_mut().removed.insert(name);
        }
    }

    /// Neighbouring rounds race for a key: every winner must stay, also beside a value that expires.
    async fn race(&self, client: &Client, round: u64) {
        let (key, value) = (
            Bytes::from(format!("seat-{}", round / 2)),
            Bytes::from(round.to_string()),
        );
        let (files, brief) = (
            client.bucket("files"),
            Bytes::from(format!("brief-{round}")),
        );
        if files.put(&key, value.clone()).if_absent().await.is_ok() {
            self.0
                .borrow_mut()
                .values
                .entry(key.clone())
                .or_default()
                .insert(value);
        }
        self.0.borrow_mut().expired.insert(brief.clone());
        let _ = files
            .put(
                if round.is_multiple_of(3) {
                    &brief
                } else {
                    &key
                },
                "brief",
            )
            .ttl(secs(1))
            .await;
    }

    async fn draft(&self, client: &Client, round: u64) {
        let key = Bytes::from(round.to_string());
        if client.bucket("drafts").put(&key, "text").await.is_ok() {
            self.0.borrow_mut().drafts.insert(key);
        }
        let earlier = self.0.borrow().drafts.clone();
        if round % 10 == 9 && client.truncate_bucket("drafts").await.is_ok() {
            self.0.borrow_mut().truncated.extend(earlier);
        }
    }

    async fn work(self, cluster: Cluster) -> ClientResult {
        let client = cluster.client().await;
        let client = client.unrecorded();
        create_buckets(&cluster, client).await;
        while cluster.now() < FAULTS_END + secs(2) {
            self.0.borrow_mut().rounds += 1;
            let round = self.0.borrow().rounds;
            futures::join!(
                self.count(client),
                self.shop(client, round),
                self.race(client, round),
                self.draft(client, round)
            );
            cluster.sleep(millis(250)).await;
        }
        Ok(())
    }

    /// The first promise that a read breaks.
    async fn broken(&self, client: &Client) -> Result<Option<String>, Error> {
        let keys = async |bucket| {
            client
                .bucket(bucket)
                .scan()
                .limit(7)
                .keys()
                .try_collect::<BTreeSet<_>>()
                .await
        };
        let total = client.bucket("visits").counter("home").get().await?;
        let elements = BTreeSet::from_iter(client.bucket("carts").set("cart").elements().await?);
        let (files, drafts, mut values) =
            (keys("files").await?, keys("drafts").await?, BTreeMap::new());
        for key in &files {
            let read = client.bucket("files").get(key).await?.values.into_iter();
            values.insert(key, read.map(|value| value.bytes).collect::<BTreeSet<_>>());
        }
        let promised = self.0.borrow();
        if promised.acknowledged == 0 || promised.added.is_empty() || promised.values.is_empty() {
            return Ok(Some("too few writes were acknowledged to check".to_owned()));
        }
        let possible = promised.acknowledged..=promised.attempted;
        if !possible.contains(&total) {
            return Ok(Some(format!("the total {total} is outside {possible:?}")));
        }
        let is_lost = |(key, won): &(&Bytes, &BTreeSet<Bytes>)| {
            values.get(key).is_none_or(|found| !won.is_subset(found))
        };
        let has_expired =
            |(_, found): &(&&Bytes, &BTreeSet<Bytes>)| found.contains("brief".as_bytes());
        let faults = [
            (
                promised.added.difference(&elements).next(),
                "is a lost element",
            ),
            (
                promised.removed.intersection(&elements).next(),
                "is a removed element",
            ),
            (
                promised.values.iter().find(is_lost).map(|(key, _)| key),
                "is not listed, or lacks a winner",
            ),
            (
                promised.expired.intersection(&files).next(),
                "is an expired key",
            ),
            (
                values.iter().find(has_expired).map(|(key, _)| *key),
                "has an expired value",
            ),
            (
                promised.truncated.intersection(&drafts).next(),
                "is a truncated key",
            ),
        ];
        Ok(faults
            .into_iter()
            .find_map(|(key, fault)| Some(format!("{:?} {fault}", key?))))
    }

    async fn check(self, cluster: Cluster) -> ClientResult {
        cluster.until(FAULTS_END + HEALING).await;
        let fault = self.broken(cluster.client().await.unrecorded()).await?;
        fault.map_or(Ok(()), |fault| Err(fault.into()))
    }
}

pub fn and_layout_changes(seed: u64) -> Simulation {
    let [alice, bob, judge] = std::array::repeat(Shared::default());
    // Random disk faults are dosed by the recorded keys, so each run gets only the one loss that w = 2 bears.
    let mut dice = Dice::new(seed, "lost disk");
    let (node, lost) = (dice.between(1, 5), millis(dice.between(4000, 18_000)));
    Simulation::from_seed(seed)
        .at(lost, Fault::Wipe(node))
        .at(lost + secs(1), Fault::Restart(vec![node]))
        .named("data types under faults")
        .nodes(4)
        .joining(1)
        .faults(Mix::everyday().until(FAULTS_END))
        .configure(|config| {
            config.ring.partitions = 4;
            config.repair.interval_ms = 1000;
            config.gossip.round_ms = 100;
        })
        .step(millis(4))
        .client("alice", |cluster| alice.work(cluster))
        .client("bob", |cluster| bob.work(cluster))
        .client("operator", |cluster| change_layouts(cluster, FAULTS_END))
        .client("judge", |cluster| judge.check(cluster))
        .at_most(secs(240))
}
