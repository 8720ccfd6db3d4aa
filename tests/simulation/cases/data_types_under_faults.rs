//! A counter, a set, an ordered bucket, expiry and conditions under random faults and a join.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel_client::{BucketPolicy, Client, NodeId, ValueType};
use cartwheel_simulation::{ClientResult, Cluster, FaultKind, Mix, Simulation, millis, secs};
use futures::TryStreamExt;

/// What the acknowledged and the attempted writes allow in the end.
#[derive(Default)]
struct Promises {
    acknowledged: i64,
    attempted: i64,
    added: BTreeSet<Bytes>,
    removed: BTreeSet<Bytes>,
    keys: BTreeSet<Bytes>,
    expired: BTreeSet<Bytes>,
}

async fn create_buckets(cluster: &Cluster, client: &Client) {
    for (name, value_type) in [
        ("visits", ValueType::Counter),
        ("carts", ValueType::Set),
        ("files", ValueType::Bytes),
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

impl Promises {
    async fn write(&mut self, client: &Client, round: u64) {
        let (name, cart) = (
            Bytes::from(round.to_string()),
            client.bucket("carts").set("cart"),
        );
        self.attempted += 1;
        self.acknowledged +=
            i64::from(client.bucket("visits").counter("home").add(1).await.is_ok());
        // Strict quorums overlap, so the remove observes the add.
        if cart.add(&name).strict().await.is_ok() {
            if round.is_multiple_of(2) {
                self.added.insert(name.clone());
            } else if cart.remove(&name).strict().await.is_ok() {
                self.removed.insert(name.clone());
            }
        }
        let put = client.bucket("files").put(&name, "text");
        if round.is_multiple_of(3) {
            let _ = put.ttl(secs(1)).await;
            self.expired.insert(name);
        } else if put.if_absent().await.is_ok() {
            self.keys.insert(name);
        }
    }

    async fn check(&self, client: &Client) -> ClientResult {
        let total = client.bucket("visits").counter("home").get().await?;
        let elements = BTreeSet::from_iter(client.bucket("carts").set("cart").elements().await?);
        let keys: BTreeSet<_> = client
            .bucket("files")
            .scan()
            .limit(7)
            .keys()
            .try_collect()
            .await?;
        let faults = [
            (
                !(self.acknowledged..=self.attempted).contains(&total),
                format!(
                    "the total {total} is outside {} to {}",
                    self.acknowledged, self.attempted
                ),
            ),
            (
                !self.added.is_subset(&elements),
                "an added element is lost".to_owned(),
            ),
            (
                !self.removed.is_disjoint(&elements),
                "a removed element is back".to_owned(),
            ),
            (!self.keys.is_subset(&keys), "a scan lacks a key".to_owned()),
            (
                !self.expired.is_disjoint(&keys),
                "a scan has an expired key".to_owned(),
            ),
        ];
        faults
            .into_iter()
            .find(|(is_wrong, _)| *is_wrong)
            .map_or(Ok(()), |(_, fault)| Err(fault.into()))
    }
}

async fn work(cluster: Cluster) -> ClientResult {
    let client = cluster.client_of(1..=4, 4).await;
    let (client, mut promises) = (client.unrecorded(), Promises::default());
    create_buckets(&cluster, client).await;
    for round in (0..80).take_while(|_| cluster.now() < secs(30)) {
        promises.write(client, round).await;
        let (node, state) = (NodeId(5), MemberState::Active);
        if round % 10 == 5
            && client
                .change_member(MemberChange { node, state })
                .await
                .is_ok()
        {
            let _ = client.commit_layout().await;
        }
        cluster.sleep(millis(250)).await;
    }
    cluster.until(secs(55)).await;
    promises.check(client).await
}

pub fn and_a_join(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("data types under faults")
        .nodes(4)
        .joining(1)
        // The promises are in the client's memory.
        .faults(
            Mix::everyday()
                .weight(FaultKind::KillClient, 0)
                .until(secs(20)),
        )
        .configure(|config| {
            config.ring.partitions = 4;
            config.repair.interval_ms = 1000;
        })
        .client("alice", work)
        .at_most(secs(120))
}
