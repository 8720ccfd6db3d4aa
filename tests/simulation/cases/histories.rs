//! Histories under wrong clocks, at a node that has missed a policy or a truncation, and beside a slow backup.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use cartwheel::message::client::{HistoryClose, HistoryClosed};
use cartwheel_client::{BucketPolicy, BucketUpdate, Change, Client, ConflictRule, Error};
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, MachineFault, Simulation, back_up_beside_writes, follow_after_lost_files,
    follow_beside_a_backup, follow_ending_histories, links, millis, secs,
};
use futures::future::{join, join_all, try_join, try_join_all};

/// Each transaction writes both buckets, and only the first is closed.
pub(super) const BUCKETS: [&str; 2] = ["orders", "stock"];

const END: Duration = secs(14);

/// A closing, and the number of transactions that were acknowledged before it.
type Closing = (HistoryClosed, usize);

/// The middle clock is as close to the slow clock as to the fast one. So each node's cluster time steps back and forth
/// by 240 ms, with the delays of its measurements.
pub fn closed_by_wrong_clocks(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("histories that are closed by wrong clocks")
        .nodes(3)
        .at(millis(100), Fault::Machine(1, MachineFault::SkewClock(-240)))
        .at(millis(100), Fault::Machine(3, MachineFault::SkewClock(240)))
        .client("operator", write_and_close)
}

/// Node 3 does not hear of a truncation, but its requests reach the other nodes.
pub fn written_after_a_missed_truncation(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("writes after a missed truncation").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("writer", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        let (informed, stale) = (clients[0].bucket(BUCKETS[0]), clients[2].bucket(BUCKETS[0]));
        for _ in 0..3 {
            let before = clients[0].buckets().await?.len();
            cluster.inject(cluster.now(), Fault::Stall(links(&[1, 2], &[3])));
            let write = async {
                // Until node 2 has heard of it too, a write with its vote precedes the truncation.
                for client in &clients[..2] {
                    while client.buckets().await.is_ok_and(|buckets| buckets.len() == before) {}
                }
                let puts =
                    join_all((0..12).map(|key| stale.put(key.to_string(), "value").timeout(secs(1)).send())).await;
                cluster.inject(cluster.now(), Fault::Unstall(links(&[1, 2], &[3])));
                puts
            };
            let (puts, _) = join(write, clients[0].truncate_bucket(BUCKETS[0])).await;
            cluster.sleep(secs(3)).await;
            for (key, put) in puts.iter().enumerate() {
                if put.is_ok() && informed.get(key.to_string()).await?.values.is_empty() {
                    cluster.fail(format!("the key {key} is lost, which was written after the truncation"));
                }
            }
        }
        purge_buckets(&clients[0]).await
    })
}

/// The history is turned on again while node 3 is cut off.
pub fn turned_on_without_a_member(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a history that a member has not heard of").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("operator", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        let set_history = async |history_ms| {
            let update = BucketUpdate { history_ms: Some(history_ms), ..BucketUpdate::default() };
            clients[0].update_bucket(BUCKETS[0], update).await
        };
        set_history(0).await?;
        cluster.inject(cluster.now(), Fault::Cut(links(&[1, 2], &[3])));
        cluster.sleep(millis(100)).await;
        if set_history(3_600_000).await.is_ok() {
            cluster.fail("the command has succeeded, although node 3 can't have saved the policy".to_owned());
        }
        cluster.inject(cluster.now(), Fault::Mend(links(&[1, 2], &[3])));
        while set_history(3_600_000).await.is_err() {
            cluster.sleep(millis(100)).await;
        }
        let bucket = clients[2].bucket(BUCKETS[0]);
        try_join_all((0..12).map(|key| bucket.put(key.to_string(), "value").send())).await?;
        clients[0].ask(&HistoryClose { buckets: vec![BUCKETS[0].to_owned()], backed_up_ms: 0 }).await?;
        let logged = changes(&clients[0], BUCKETS[0]).await?.len();
        if logged != 12 {
            cluster.fail(format!("the history has {logged} of the 12 writes after the command"));
        }
        purge_buckets(&clients[0]).await
    })
}

pub fn followed_beside_a_backup(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a follower that creates a backup").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("operator", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        follow_beside_a_backup(&cluster, &clients[0], BUCKETS).await?;
        purge_buckets(&clients[0]).await
    })
}

pub fn backed_up_beside_writes(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a slow backup of a history").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("operator", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        back_up_beside_writes(&cluster, &clients[0], BUCKETS[0]).await?;
        purge_buckets(&clients[0]).await
    })
}

pub fn followed_to_their_ends(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("followed histories that end").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("operator", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        create_bucket(&clients[0], "carts").await?;
        cluster.sleep(secs(2)).await;
        follow_ending_histories(&cluster, &clients[0], ["carts", BUCKETS[0], BUCKETS[1]]).await?;
        purge_buckets(&clients[0]).await
    })
}

pub fn followed_after_lost_files(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a follower that has lost its files").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("operator", async |cluster: Cluster| {
        let clients = create_buckets(&cluster).await?;
        follow_after_lost_files(&cluster, &clients[0], BUCKETS[0]).await?;
        purge_buckets(&clients[0]).await
    })
}

async fn create_bucket(client: &Client, name: &str) -> Result<BucketPolicy, Error> {
    let (name, conflict) = (name.to_owned(), ConflictRule::Linearizable);
    let policy = BucketPolicy { name, conflict, history_ms: 3_600_000, ..BucketPolicy::default_bucket(3) };
    client.create_bucket(policy.with_first_history()).await
}

/// Returns a client of each node.
pub(super) async fn create_buckets(cluster: &Cluster) -> Result<Vec<Client>, Error> {
    let mut clients = Vec::new();
    for node in 1..=3 {
        clients.push(cluster.client_of([node], 4).await.unrecorded().clone());
    }
    cluster.until(secs(3)).await;
    for name in BUCKETS {
        create_bucket(&clients[0], name).await?;
    }
    cluster.until(secs(5)).await;
    Ok(clients)
}

/// The checker does not know these buckets: each case checks its own promise.
pub(super) async fn purge_buckets(client: &Client) -> ClientResult {
    for name in BUCKETS {
        client.delete_bucket(name).await?;
    }
    for bucket in client.buckets().await?.iter().filter(|bucket| bucket.is_deleted()) {
        client.delete_bucket(&bucket.name).await?;
    }
    Ok(())
}

async fn write_and_close(cluster: Cluster) -> ClientResult {
    let clients = create_buckets(&cluster).await?;
    let acknowledged = RefCell::new(Vec::new());
    let writers = clients.iter().enumerate().map(|(writer, client)| write(&cluster, client, writer, &acknowledged));
    let (_, closings) = try_join(try_join_all(writers), close(&cluster, &clients, &acknowledged)).await?;
    clients[0].ask(&HistoryClose { buckets: BUCKETS.map(str::to_owned).into(), backed_up_ms: 0 }).await?;
    let [orders, stock] = [changes(&clients[0], BUCKETS[0]).await?, changes(&clients[0], BUCKETS[1]).await?];
    if let Err(fault) = check(&orders, &stock, &acknowledged.borrow(), &closings) {
        cluster.fail(fault);
    }
    purge_buckets(&clients[0]).await
}

/// Each write has new keys, so that no earlier timestamp of a key hides a slow clock.
async fn write(
    cluster: &Cluster,
    client: &Client,
    writer: usize,
    acknowledged: &RefCell<Vec<String>>,
) -> Result<(), Error> {
    let mut dice = cluster.named(format!("writer {writer}")).dice();
    while cluster.now() < END {
        cluster.sleep(millis(dice.below(150))).await;
        let key = format!("{writer}-{}", cluster.now().as_micros());
        if dice.one_in(2) {
            client.transact(BUCKETS.map(|name| client.bucket(name).item(&key).put("both"))).await?;
        } else {
            client.bucket(BUCKETS[0]).put(&key, "alone").await?;
        }
        acknowledged.borrow_mut().push(key);
    }
    Ok(())
}

async fn close(
    cluster: &Cluster,
    clients: &[Client],
    acknowledged: &RefCell<Vec<String>>,
) -> Result<Vec<Closing>, Error> {
    let (mut dice, mut closings) = (cluster.dice(), Vec::new());
    while cluster.now() < END {
        cluster.sleep(millis(dice.below(300))).await;
        let (before, request) = (acknowledged.borrow().len(), vec![BUCKETS[0].to_owned()]);
        closings.push((dice.pick(clients).ask(&HistoryClose { buckets: request, backed_up_ms: 0 }).await?, before));
    }
    Ok(closings)
}

/// The only change of each key.
async fn changes(client: &Client, bucket: &str) -> Result<BTreeMap<Vec<u8>, Change>, Error> {
    let (mut history, mut changes) = (client.bucket(bucket).history(), BTreeMap::new());
    loop {
        let batch = history.next().await?;
        changes.extend(batch.changes.into_iter().map(|change| (change.key.to_vec(), change)));
        if batch.is_caught_up {
            return Ok(changes);
        }
    }
}

fn check(
    orders: &BTreeMap<Vec<u8>, Change>,
    stock: &BTreeMap<Vec<u8>, Change>,
    acknowledged: &[String],
    closings: &[Closing],
) -> Result<(), String> {
    for (key, change) in stock {
        if orders.get(key).is_none_or(|order| order.time != change.time) {
            return Err(format!("one transaction has made {change:?} and {:?}", orders.get(key)));
        }
    }
    for (closed, before) in closings {
        let is_in_cut = |change: &Change| change.time <= UNIX_EPOCH + millis(closed.time_ms);
        let is_late = |change: &&Change| is_in_cut(change) && change.position.0 >= closed.histories[0].end;
        if let Some(change) = orders.values().find(is_late) {
            return Err(format!("{change:?} has joined the cut of {closed:?}"));
        }
        if let Some(key) = acknowledged[..*before].iter().find(|key| !orders.get(key.as_bytes()).is_some_and(is_in_cut))
        {
            return Err(format!("the cut of {closed:?} lacks {key}, which was acknowledged before"));
        }
    }
    Ok(())
}
