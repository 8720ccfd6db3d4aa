//! The index in simulated clusters: through a crash and a join, under random faults, and after a truncation.

use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error, ExtensionState, MemberChange, MemberState, NodeId};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Mix, Simulation, millis, secs};
use futures::TryStreamExt;
use index::UsersIn;

const CITIES: [&str; 3] = ["Bern", "Lima", "Oslo"];

#[test]
fn the_index_is_right_after_a_crash_of_all_nodes_and_a_join() {
    Simulation::from_seed(1)
        .joining(1)
        .extension(index::extension(), "")
        .client("alice", move_users)
        .client("operator", async |cluster: Cluster| {
            cluster.until(secs(10)).await;
            let client = cluster.client().await.unrecorded().clone();
            client.change_member(MemberChange { node: NodeId(4), state: MemberState::Active }).await?;
            client.commit_layout().await?;
            Ok(())
        })
        .at(secs(4), Fault::Crash(vec![1, 2, 3]))
        .at(secs(5), Fault::Restart(vec![1, 2, 3]))
        .run()
        .assert_clean();
}

#[test]
fn the_other_nodes_take_over_the_shares_of_a_node_that_stays_down() {
    let simulation = Simulation::from_seed(2).extension(index::extension(), "").client("alice", move_users);
    simulation.at(secs(4), Fault::Crash(vec![2])).run().assert_clean();
}

#[test]
fn the_index_is_right_after_random_faults_and_empty_after_a_truncation() {
    let seeds = std::env::var("CARTWHEEL_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        let simulation = Simulation::from_seed(seed).extension(index::extension(), "").at_most(secs(200));
        let alice = async |cluster: Cluster| {
            move_users(cluster.clone()).await?;
            let client = cluster.client().await.unrecorded().clone();
            client.truncate_bucket("users").await?;
            client.bucket("users").put("new", "Oslo").await?;
            cluster.sleep(secs(20)).await;
            let entries: Vec<_> = client.bucket("by-city").scan().keys().try_collect().await?;
            assert_eq!(entries, ["Oslo/new"]);
            Ok(())
        };
        simulation.faults(Mix::bad_disks().partitions(2).until(secs(15))).client("alice", alice).run().assert_clean();
    }
}

#[test]
fn a_consumer_without_its_bucket_shows_as_stalled() {
    let operator = async |cluster: Cluster| {
        cluster.until(secs(35)).await;
        let state = cluster.client().await.unrecorded().status().await?.extensions.remove(0).state;
        std::assert_matches!(&state, ExtensionState::Stalled { cause, .. } if cause.contains("users"));
        Ok(())
    };
    Simulation::from_seed(3).extension(index::extension(), "").client("operator", operator).run().assert_clean();
}

/// Writes for 15 seconds, and then waits until the index agrees with the bucket.
async fn move_users(cluster: Cluster) -> ClientResult {
    let client = cluster.client().await.unrecorded().clone();
    let default = BucketPolicy::default_bucket(3);
    let users =
        BucketPolicy { name: "users".into(), conflict: ConflictRule::Lww, feed_retention_ms: 600_000, ..default };
    cluster.retry(async || client.create_bucket(users.clone()).await).await?;
    let mut dice = cluster.dice();
    while cluster.now() < secs(15) {
        let put = client.bucket("users").put(format!("user-{}", dice.below(60)), *dice.pick(&CITIES));
        // A put may fail during a fault.
        let _ = put.timeout(secs(1)).await;
        cluster.sleep(millis(80)).await;
    }
    for _ in 0..8 {
        cluster.sleep(secs(5)).await;
        if is_right(&client).await.unwrap_or(false) {
            return Ok(());
        }
    }
    Err("the index differs from the bucket".into())
}

async fn is_right(client: &Client) -> Result<bool, Error> {
    let mut keys: Vec<_> = (0..60).map(|user| format!("user-{user}")).collect();
    keys.sort();
    let users = client.bucket("users").get_batch(&keys).entries().await?;
    for city in CITIES {
        let expected = users.iter().filter(|(_, user)| user.values[0].bytes == city).map(|(key, _)| key);
        if !expected.eq(&client.ask(&UsersIn { city: city.into() }).await?) {
            return Ok(false);
        }
    }
    Ok(true)
}
