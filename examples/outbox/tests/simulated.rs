//! The outbox in simulated clusters, with a broker that fails. `CARTWHEEL_SEEDS=10` runs ten seeds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use cartwheel::key::BucketId;
use cartwheel::message::client::{ExtensionState, KeyChange};
use cartwheel_actors::extension::{Data, Extension};
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use cartwheel_simulation::{ClientResult, Cluster, FaultKind, Mix, Simulation, millis, secs};
use outbox::{Broker, ORDERS};

const KEYS: [&str; 3] = ["ada", "bob", "cy"];
const SECONDS: u64 = 10;

/// The other system.
#[derive(Clone, Default)]
struct Receiver(Arc<Mutex<Received>>);

#[derive(Default)]
struct Received {
    calls: u64,
    is_down: bool,
    /// The mistake that the check must catch: a failed call is reported as a success.
    hides_failures: bool,
    positions: BTreeMap<(BucketId, String), (u64, u32)>,
    /// The values of each key, without the repeats.
    values: BTreeMap<String, Vec<String>>,
}

impl Receiver {
    fn with<T>(&self, action: impl FnOnce(&mut Received) -> T) -> T {
        action(&mut self.0.lock().expect("no panic"))
    }

    fn values(&self, key: &str) -> Vec<String> {
        self.with(|received| received.values.get(key).cloned().unwrap_or_default())
    }

    fn outbox(&self) -> Extension {
        let receiver = self.clone();
        outbox::extension(move |node| Link { receiver: receiver.clone(), data: node.data().clone() })
    }
}

impl Received {
    fn take(&mut self, history: BucketId, change: &KeyChange) -> Result<(), String> {
        self.calls += 1;
        if self.is_down || self.calls == 5 || self.calls.is_multiple_of(100) {
            return if self.hides_failures { Ok(()) } else { Err("the broker is down".to_owned()) };
        }
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let newest = self.positions.entry((history, text(&change.key))).or_default();
        if change.position > *newest {
            *newest = change.position;
            let value = change.new.as_ref().map(|new| text(&new.value)).unwrap_or_default();
            self.values.entry(text(&change.key)).or_default().push(value);
        }
        Ok(())
    }
}

/// One node's connection to the receiver.
#[derive(Clone)]
struct Link {
    receiver: Receiver,
    data: Data,
}

impl Broker for Link {
    async fn publish(&self, history: BucketId, change: KeyChange) -> Result<(), String> {
        // A takeover stalls the next write of an extension. This transaction is refused at once, and only lets it strike.
        let _ = self.data.transact(Vec::new()).await;
        self.receiver.with(|received| received.take(history, &change))
    }
}

#[test]
fn each_change_is_published_in_order_under_takeovers_and_random_faults() {
    let seeds = std::env::var("CARTWHEEL_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        let mix = Mix::takeovers().weight(FaultKind::KillClient, 0).until(secs(SECONDS));
        shop(seed, Receiver::default()).faults(mix).run().assert_clean();
    }
}

#[test]
fn a_hidden_failure_of_the_broker_fails_the_check() {
    let receiver = Receiver::default();
    receiver.with(|received| received.hides_failures = true);
    let complaints = shop(1, receiver).run().complaints();
    assert!(complaints.iter().any(|complaint| complaint.contains("wrong messages")), "{complaints:?}");
}

#[test]
fn an_outbox_behind_the_retention_stalls_until_its_cursor_is_deleted() {
    let receiver = Receiver::default();
    receiver.with(|received| received.is_down = true);
    let simulation = Simulation::from_seed(1).nodes(1).shards(1).step(millis(8)).extension(receiver.outbox(), "");
    let operator = async move |cluster: Cluster| {
        let client = open_shop(&cluster, 10_000).await?;
        client.bucket(ORDERS).put("ada", "missed").await?;
        cluster.until(secs(20)).await;
        client.bucket(ORDERS).put("ada", "kept").await?;
        cluster.until(secs(25)).await;
        receiver.with(|received| received.is_down = false);
        cluster.until(secs(45)).await;
        let state = client.status().await?.extensions.remove(0).state;
        let ExtensionState::Stalled { cause, .. } = &state else {
            return Err(format!("the outbox is {state:?}").into());
        };
        assert!(cause.contains("behind its retention"), "{cause}");
        assert!(cause.contains("delete feed-cursors outbox/orders/history"), "{cause}");
        assert!(receiver.values("ada").is_empty());

        client.bucket("feed-cursors").delete("outbox/orders/history").await?;
        cluster.sleep(secs(4)).await;
        assert_eq!(receiver.values("ada"), ["kept"]);
        assert_eq!(client.status().await?.extensions[0].lag_ms, Some(0));
        Ok(())
    };
    simulation.client("operator", operator).run().assert_clean();
}

fn shop(seed: u64, receiver: Receiver) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("outbox").extension(receiver.outbox(), "").step(millis(4));
    simulation.client("shop", move |cluster| order_and_check(cluster, receiver))
}

async fn open_shop(cluster: &Cluster, history_ms: u64) -> Result<Client, Error> {
    let client = cluster.client().await.unrecorded().clone();
    let (name, conflict) = (ORDERS.to_owned(), ConflictRule::Linearizable);
    let orders = BucketPolicy { name, conflict, history_ms, ..BucketPolicy::default_bucket(3) };
    cluster.retry(async || client.create_bucket(orders.clone()).await).await?;
    Ok(client)
}

/// Each change is an increment, so the changes of a key are the numbers up to its total, whichever writes have failed.
async fn order_and_check(cluster: Cluster, receiver: Receiver) -> ClientResult {
    let orders = open_shop(&cluster, 3_600_000).await?.bucket(ORDERS);
    let mut rounds = 0;
    while cluster.now() < secs(SECONDS) || rounds < 5 {
        for key in KEYS {
            let _ = orders.counter(key).add(1).timeout(secs(1)).await;
        }
        rounds += 1;
        cluster.sleep(millis(300)).await;
    }
    // A stalled consumer may publish until then.
    cluster.until(secs(SECONDS + 12)).await;
    for key in KEYS {
        let total = cluster.retry(async || orders.counter(key).get().await).await?;
        let expected = Vec::from_iter((1..=total).map(|number| number.to_string()));
        let deadline = cluster.now() + secs(10);
        while receiver.values(key) != expected && cluster.now() < deadline {
            cluster.sleep(secs(1)).await;
        }
        if total == 0 || receiver.values(key) != expected {
            return Err(format!("wrong messages for {key}, whose total is {total}: {:?}", receiver.values(key)).into());
        }
    }
    Ok(())
}
