//! Backups and exports of one instant without a history, and bulk loads.

use std::cell::Cell;
use std::time::Duration;

use cartwheel_backup::TemporaryHistories;
use cartwheel_client::{BucketPolicy, Client, Error};
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, Loading, Simulation, VAULT, back_up_vault, create_vault, export_vault, links, millis,
    secs, transfer, vault_repository,
};
use futures::future::{join, try_join_all};

/// Runs a case with one client for each of three nodes, in the newest cluster version.
fn simulation(
    seed: u64,
    name: &str,
    case: impl AsyncFn(&Cluster, &[Client]) -> ClientResult + Clone + 'static,
) -> Simulation {
    let operate = move |cluster: Cluster| {
        let case = case.clone();
        async move {
            let mut clients = Vec::new();
            for node in 1..=3 {
                clients.push(cluster.client_of([node], 4).await.unrecorded().clone());
            }
            cluster.until(secs(3)).await;
            clients[0].upgrade_cluster().await?;
            case(&cluster, &clients).await?;
            // The checker does not know the buckets of these cases.
            for bucket in clients[0].buckets().await? {
                if bucket.name != "default" && !bucket.is_derived() {
                    clients[0].delete_bucket(&bucket.name).await?;
                }
            }
            Ok(())
        }
    };
    let simulation = Simulation::from_seed(seed).named(name).nodes(3).at_most(secs(600));
    simulation.configure(|config| config.ring.partitions = 8).client("operator", operate)
}

/// Runs `work` beside transfers through these clients, none of which may fail.
async fn beside_transfers(cluster: &Cluster, clients: &[Client], work: impl Future<Output = ()>) -> Result<(), Error> {
    let is_done = Cell::new(false);
    let teller = async |(number, client)| {
        let mut dice = cluster.named(format!("teller {number} at {:?}", cluster.now())).dice();
        while !is_done.get() {
            transfer(client, &mut dice).await?;
            cluster.sleep(millis(dice.below(60))).await;
        }
        Ok::<_, Error>(())
    };
    let work = async {
        work.await;
        is_done.set(true);
    };
    join(try_join_all(clients.iter().enumerate().map(teller)), work).await.0.map(drop)
}

async fn copy_twice(cluster: &Cluster, client: &Client, policy: &BucketPolicy) {
    let repository = vault_repository(cluster);
    for _ in 0..2 {
        cluster.sleep(millis(500)).await;
        if !back_up_vault(cluster, client, &repository).await
            || !export_vault(cluster, client, policy, millis(300)).await
        {
            cluster.fail("a copy is not of one instant");
        }
    }
}

async fn has_history(client: &Client) -> Result<bool, Error> {
    Ok(client.buckets().await?.iter().any(BucketPolicy::logs_changes))
}

/// With all nodes, and with one down.
pub fn of_one_instant(seed: u64) -> Simulation {
    simulation(seed, "copies of one instant", async |cluster, clients| {
        let policy = create_vault(cluster, &clients[0]).await?;
        beside_transfers(cluster, clients, copy_twice(cluster, &clients[0], &policy)).await?;
        cluster.inject(cluster.now(), Fault::Kill(vec![3]));
        cluster.sleep(secs(5)).await;
        beside_transfers(cluster, &clients[..2], copy_twice(cluster, &clients[1], &policy)).await?;
        cluster.inject(cluster.now(), Fault::Restart(vec![3]));
        cluster.sleep(secs(3)).await;
        if has_history(&clients[0]).await? {
            cluster.fail("a history has outlived its copy");
        }
        Ok(())
    })
}

/// Node 3 hears nothing when a copy begins, and its writes reach the others during the copy.
pub fn beside_a_stale_node(seed: u64) -> Simulation {
    simulation(seed, "copies beside a node that has missed their history", async |cluster, clients| {
        let policy = create_vault(cluster, &clients[0]).await?;
        let mut dice = cluster.dice();
        for _ in 0..3 {
            let (began, is_done) = (cluster.now(), Cell::new(false));
            let stalled = links(&[1, 2], &[3]);
            cluster.inject(began + millis(500), Fault::Stall(stalled.clone()));
            cluster.inject(began + millis(dice.between(3_000, 7_000)), Fault::Unstall(stalled));
            let stale = async {
                while !is_done.get() {
                    let _ = transfer(&clients[2], &mut dice).await;
                    cluster.sleep(millis(20)).await;
                }
            };
            let export = async {
                cluster.sleep(millis(600)).await;
                export_vault(cluster, &clients[0], &policy, secs(2)).await;
                is_done.set(true);
            };
            join(stale, export).await;
            cluster.until(began + secs(12)).await;
        }
        Ok(())
    })
}

/// A history that is renewed lasts, refuses no write while it can't be drained, and ends after its command has died.
pub fn of_a_command_that_dies(seed: u64) -> Simulation {
    simulation(seed, "the history of a command that dies", async |cluster, clients| {
        let policy = create_vault(cluster, &clients[0]).await?;
        let temporary = TemporaryHistories::begin(&clients[0], std::slice::from_ref(&policy)).await;
        let work = async {
            let vault = clients[1].bucket(VAULT);
            try_join_all((0..12).map(|byte| vault.put("large", vec![byte; 400_000]).timeout(secs(20)).send())).await?;
            cluster.sleep(secs(140)).await;
            if !has_history(&clients[0]).await? {
                cluster.fail("a renewed history has ended");
            }
            std::future::pending::<Result<(), Error>>().await
        };
        if let Ok(ended) = tokio::time::timeout(secs(165), temporary.keep_during(work)).await {
            ended?;
        }
        cluster.sleep(secs(125)).await;
        if has_history(&clients[0]).await? {
            cluster.fail("a history has outlived its lease");
        }
        Ok(())
    })
}

fn loading<'a>(cluster: &'a Cluster, clients: &'a [Client], pause: Duration) -> Loading<'a> {
    Loading { cluster, loader: &clients[0], writer: &clients[1], pause, keeps_disks: true }
}

/// A put lands before, during or after the commit of each load.
pub fn loads_beside_puts(seed: u64) -> Simulation {
    simulation(seed, "loads beside puts", async |cluster, clients| {
        let (mut dice, mut committed) = (cluster.dice(), 0);
        for _ in 0..60 {
            committed += u32::from(loading(cluster, clients, Duration::ZERO).load(&mut dice).await);
        }
        if committed == 0 || committed == 60 {
            cluster.fail(format!("{committed} of 60 loads were committed, so no put has raced with a commit"));
        }
        Ok(())
    })
}

/// Loads rest for many rounds of tombstone GC, which would like to close their origins.
pub fn loads_beside_tombstone_gc(seed: u64) -> Simulation {
    let simulation = simulation(seed, "loads beside tombstone GC", async |cluster, clients| {
        let load = async |number: u64| {
            cluster.sleep(millis(300 * number)).await;
            let mut dice = cluster.named(format!("loader {number}")).dice();
            Ok::<_, Error>(loading(cluster, clients, secs(120)).load(&mut dice).await)
        };
        try_join_all((0..6).map(load)).await?;
        Ok(())
    });
    simulation.configure(|config| (config.repair.max_write_age_ms, config.repair.interval_ms) = (10_000, 2_000))
}
