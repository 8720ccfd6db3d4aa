//! Restores and followers between distant nodes, after all clocks were wrong, and beside a history that lags.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::error::Error;

use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::time::WallTime;
use cartwheel_backup::{
    BackupError, BackupOptions, Follower, HistoryOptions, Repository, Target, WrongClocks, close_history, now_ms,
};
use cartwheel_client::{BucketPolicy, BucketUpdate, Client, ConflictRule};
use cartwheel_simulation::{
    BackupMachine, ClientResult, Cluster, Fault, MachineFault, Simulation, links, millis, secs,
};
use futures::future::try_join;

use super::histories::{BUCKETS, create_buckets, purge_buckets};

const ORDERS: &str = BUCKETS[0];

/// An operator with a follower.
struct Operator {
    cluster: Cluster,
    client: Client,
    repository: Repository,
    follower: Follower,
}

fn simulation(
    seed: u64,
    name: &str,
    case: impl AsyncFn(&mut Operator) -> ClientResult + Clone + 'static,
) -> Simulation {
    let operate = move |cluster: Cluster| {
        let case = case.clone();
        async move {
            let (client, machine) = (create_buckets(&cluster).await?.remove(0), BackupMachine::new(&cluster));
            let repository = Repository::new("followed", machine.clone(), machine);
            let (selection, prepare_timeout) = (BTreeSet::new(), secs(60));
            let options =
                BackupOptions { selection, rate: None, is_full: false, is_best_effort: false, prepare_timeout };
            let mut operator = Operator { cluster, client, repository, follower: Follower::new(options, secs(60)) };
            case(&mut operator).await?;
            purge_buckets(&operator.client).await
        }
    };
    let simulation = Simulation::from_seed(seed).named(name).nodes(3).at_most(secs(400));
    simulation.configure(|config| config.ring.partitions = 8).client("operator", operate)
}

impl Operator {
    async fn follow(&mut self) -> Result<u64, BackupError> {
        let target = Target { client: &self.client, builder: &|| self.cluster.builder(), timeout: secs(2) };
        self.follower.step(&target, &self.repository).await
    }

    /// The value of `key` in a restore of the orders from their history.
    async fn restored(&self, time_ms: u64, key: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let target = Target { client: &self.client, builder: &|| self.cluster.builder(), timeout: secs(2) };
        let (copy, machine) = (format!("copy-{}", self.cluster.now().as_micros()), BackupMachine::new(&self.cluster));
        let options = HistoryOptions { time_ms: Some(time_ms), ..HistoryOptions::default() };
        cartwheel_backup::restore_history(&target, &*machine, (ORDERS, &copy), options).await?;
        let value = self.client.bucket(&copy).get(key).await?.values.pop();
        self.client.delete_bucket(&copy).await?;
        Ok(value.map(|value| value.bytes.to_vec()))
    }

    /// Whether the newest instant of the backups has this key.
    async fn has_backed_up(&self, bucket: &str, key: &str) -> Result<bool, BackupError> {
        let manifest = cartwheel_backup::restore_point(&self.repository, None, None).await?;
        let keys =
            cartwheel_backup::values_of(&self.repository, &manifest, bucket, WallTime::BEFORE_ALL_EXPIRIES).await?;
        Ok(keys.iter().any(|(own, _)| own == key))
    }

    /// Writes a key of the orders, and returns a time a second later, which is a second before the next write.
    async fn write(&self, key: &str, value: &'static str) -> Result<u64, Box<dyn Error>> {
        self.client.bucket(ORDERS).put(key, value).await?;
        self.cluster.sleep(secs(1)).await;
        let time_ms = now_ms(&self.client);
        self.cluster.sleep(secs(1)).await;
        Ok(time_ms)
    }

    /// Moves all clocks, and waits until the nodes have verified the new time.
    async fn set_clocks(&self, fault: MachineFault) {
        for node in 1..=3 {
            self.cluster.inject(self.cluster.now(), Fault::Machine(node, fault));
        }
        self.cluster.sleep(secs(5)).await;
    }

    async fn restart(&self, node: u64) {
        self.cluster.inject(self.cluster.now(), Fault::Kill(vec![node]));
        self.cluster.inject(self.cluster.now() + millis(200), Fault::Restart(vec![node]));
        self.cluster.sleep(secs(6)).await;
    }

    /// Kills all nodes, and starts them again after this step of their clocks.
    async fn restart_all(&self, step: Option<MachineFault>) {
        let now = self.cluster.now();
        self.cluster.inject(now, Fault::Kill(vec![1, 2, 3]));
        if let Some(step) = step {
            for node in 1..=3 {
                self.cluster.inject(now + millis(100), Fault::Machine(node, step));
            }
        }
        self.cluster.inject(now + millis(200), Fault::Restart(vec![1, 2, 3]));
        self.cluster.sleep(secs(8)).await;
    }

    fn expect(&self, is_right: bool, otherwise: &str) {
        if !is_right {
            self.cluster.fail(otherwise.to_owned());
        }
    }
}

/// The nodes are 150 ms apart, and a bucket with a history of some hundred segments gets 15 puts a second.
pub fn between_distant_nodes(seed: u64) -> Simulation {
    simulation(seed, "restores between distant nodes", async |operator| {
        let (cluster, orders) = (operator.cluster.clone(), operator.client.bucket(ORDERS));
        operator.follow().await?;
        for _ in 0..200 {
            orders.put("key", "early").await?;
            cluster.sleep(millis(50)).await;
        }
        let time_ms = operator.write("key", "good").await?;
        operator.follow().await?;
        cluster.inject(cluster.now(), Fault::FixLatency(links(&[1, 2], &[3]), millis(75)));
        cluster.inject(cluster.now(), Fault::FixLatency(links(&[1], &[2]), millis(75)));
        cluster.sleep(secs(5)).await;
        let is_done = Cell::new(false);
        let write = async {
            while !is_done.get() {
                let puts = (0..15).map(async |key| {
                    cluster.sleep(millis(50 * key)).await;
                    orders.put(format!("busy-{key}"), "value").timeout(secs(10)).await
                });
                futures::future::try_join_all(puts).await?;
            }
            Ok::<_, Box<dyn Error>>(())
        };
        let operate = async {
            operator.write("key", "bad").await?;
            operator.expect(operator.restored(time_ms, "key").await? == Some(b"good".into()), "the restore is wrong");
            for key in ["first", "second"] {
                operator.write(key, "value").await?;
                let began = cluster.now();
                operator.follow().await?;
                let took = cluster.now() - began;
                cluster.note(&format!("a step of the follower took {took:?}"));
                operator
                    .expect(took < secs(30) && operator.has_backed_up(ORDERS, key).await?, "the follower is behind");
            }
            // `cartwheel changes --once` has no patience.
            close_history(&operator.client, ORDERS).await?;
            is_done.set(true);
            Ok(())
        };
        try_join(write, operate).await.map(drop)
    })
}

/// All clocks are an hour ahead for some seconds, which is longer than the retention of a deleted bucket.
pub fn after_clocks_ahead(seed: u64) -> Simulation {
    simulation(seed, "restores after all clocks were ahead", async |operator| {
        let client = operator.client.clone();
        let (name, conflict) = ("carts".to_owned(), ConflictRule::Linearizable);
        let policy = BucketPolicy { name, conflict, history_ms: 100_000, ..BucketPolicy::default_bucket(3) };
        client.create_bucket(policy.with_first_history()).await?;
        client.delete_bucket("carts").await?;
        operator.follow().await?;
        let before_ms = operator.write("key", "before").await?;
        operator.follow().await?;
        let (anchor, anchor_ms) = (operator.cluster.now(), now_ms(&client));

        operator.set_clocks(MachineFault::JumpClock(3_600_000)).await;
        operator.write("key", "during").await?;
        operator.follow().await?;
        operator.cluster.sleep(secs(7)).await;
        operator.set_clocks(MachineFault::SetClockRight).await;
        operator.write("key", "after").await?;
        let after_ms = anchor_ms + (operator.cluster.now() - anchor).as_millis() as u64;
        operator.write("key", "bad").await?;
        operator.follow().await?;

        operator.expect(client.buckets().await?.iter().any(BucketPolicy::is_deleted), "the deleted bucket is purged");
        let restored = operator.restored(after_ms, "key").await;
        operator
            .expect(matches!(restored, Err(BackupError::ClockStep { .. })), &format!("a restore gives {restored:?}"));
        let check = async |time_ms| WrongClocks::Refuse.check_backups(&operator.repository, time_ms).await.is_ok();
        operator.expect(check(before_ms).await && !check(after_ms).await, "the backups don't know the clock step");
        operator.expect(operator.restored(before_ms, "key").await? == Some(b"before".into()), "the restore is wrong");
        Ok(())
    })
}

/// Each node starts while all clocks are ahead, and so takes their correction for a fall.
pub fn after_restarts_with_clocks_ahead(seed: u64) -> Simulation {
    simulation(seed, "restores after restarts with clocks ahead", async |operator| {
        operator.write("key", "before").await?;
        let (anchor, anchor_ms) = (operator.cluster.now(), now_ms(&operator.client));
        operator.set_clocks(MachineFault::JumpClock(3_600_000)).await;
        operator.write("key", "during").await?;
        let during_ms = anchor_ms + (operator.cluster.now() - anchor).as_millis() as u64;
        for node in 1..=3 {
            operator.restart(node).await;
        }
        operator.set_clocks(MachineFault::SetClockRight).await;
        let restored = operator.restored(during_ms, "key").await;
        let is_refused = matches!(restored, Err(BackupError::ClockStep { .. }));
        operator.expect(is_refused, &format!("a restore gives {restored:?}"));
        Ok(())
    })
}

/// One bucket has a single replica, so its history stops while a node is down.
pub fn beside_a_lagging_history(seed: u64) -> Simulation {
    simulation(seed, "a follower beside a lagging history", async |operator| {
        let (cluster, client) = (operator.cluster.clone(), operator.client.clone());
        let (name, conflict) = ("single".to_owned(), ConflictRule::Linearizable);
        let policy = BucketPolicy { name, conflict, history_ms: 3_600_000, ..BucketPolicy::default_bucket(1) };
        client.create_bucket(policy.with_first_history()).await?;
        cluster.sleep(secs(3)).await;
        operator.follow().await?;

        cluster.inject(cluster.now(), Fault::Kill(vec![3]));
        cluster.sleep(secs(3)).await;
        for (key, time_max) in [("first", secs(100)), ("second", secs(5))] {
            operator.write(key, "value").await?;
            let began = cluster.now();
            operator.follow().await?;
            let is_in_time = cluster.now() - began < time_max;
            operator.expect(is_in_time && operator.has_backed_up(ORDERS, key).await?, "the follower is behind");
        }

        cluster.inject(cluster.now(), Fault::Restart(vec![3]));
        cluster.sleep(secs(20)).await;
        operator.follow().await?;
        client.bucket("single").put("late", "value").await?;
        operator.follow().await?;
        operator.expect(operator.has_backed_up("single", "late").await?, "the follower has left the history out");
        client.delete_bucket("single").await?;
        Ok(())
    })
}

/// One change has two values of the largest size.
pub fn of_the_largest_values(seed: u64) -> Simulation {
    simulation(seed, "a history of the largest values", async |operator| {
        let client = &operator.client;
        client.upgrade_cluster().await?;
        let update = BucketUpdate { value_len_max: Some(VALUE_LEN_CEILING), ..BucketUpdate::default() };
        client.update_bucket(ORDERS, update).await?;
        let large = |byte| vec![byte; VALUE_LEN_CEILING as usize];
        client.bucket(ORDERS).put("large", large(1)).timeout(secs(60)).await?;
        let time_ms = operator.write("key", "value").await?;
        client.bucket(ORDERS).put("large", large(2)).timeout(secs(60)).await?;
        operator.expect(operator.restored(time_ms, "large").await? == Some(large(1)), "the restore is wrong");
        Ok(())
    })
}

/// When all nodes are down.
#[derive(Clone, Copy, PartialEq)]
enum Downtime {
    AtTheFall,
    InBetween,
    AtTheCorrection,
}

/// All clocks are some minutes behind for a while, but not behind the last change of the history. No node stays up.
pub fn after_clocks_behind(seed: u64) -> Simulation {
    simulation(seed, "restores after all clocks were behind", async |operator| {
        let before_ms = operator.write("key", "before").await?;
        for downtime in [Downtime::AtTheFall, Downtime::InBetween, Downtime::AtTheCorrection] {
            operator.cluster.sleep(secs(65)).await;
            let (fall, fall_ms) = (operator.cluster.now(), now_ms(&operator.client));
            let behind = MachineFault::JumpClock(-60_000);
            match downtime {
                Downtime::AtTheFall => operator.restart_all(Some(behind)).await,
                _ => operator.set_clocks(behind).await,
            }
            if downtime == Downtime::InBetween {
                operator.restart_all(None).await;
            }
            let written_ms = fall_ms + (operator.cluster.now() - fall).as_millis() as u64;
            operator.write("key", "stamped too early").await?;
            match downtime {
                Downtime::AtTheCorrection => operator.restart_all(Some(MachineFault::SetClockRight)).await,
                _ => operator.set_clocks(MachineFault::SetClockRight).await,
            }
            // Afterwards only the history has the ranges.
            operator.restart_all(None).await;

            for time_ms in [fall_ms - 20_000, written_ms - 1_000] {
                let restored = operator.restored(time_ms, "key").await;
                let is_refused = matches!(restored, Err(BackupError::ClockStep { .. }));
                operator.expect(is_refused, &format!("a restore gives {restored:?}"));
            }
        }
        operator.expect(operator.restored(before_ms, "key").await? == Some(b"before".into()), "the restore is wrong");
        Ok(())
    })
}
