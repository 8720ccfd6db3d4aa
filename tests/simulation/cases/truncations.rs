//! Requests that are in flight when their bucket is truncated.

use bytes::Bytes;
use cartwheel::message::client::{Get, Part, QuorumOptions};
use cartwheel_client::{BucketPolicy, ConflictRule};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, millis, secs};
use futures::future::{join, join_all, try_join, try_join_all};

const BUCKET: &str = "flushed";

/// Each truncation gives the key another hash, and so perhaps another shard. The gets of a large value wait for their
/// memory after their shard is chosen, which widens the race.
pub fn beside_requests(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("requests beside truncations").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("reader", read_and_truncate)
}

/// Increments of a register are in flight during its bucket's truncations.
pub fn beside_increments(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("increments beside truncations").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("writer", increment_and_truncate)
}

async fn increment_and_truncate(cluster: Cluster) -> ClientResult {
    let client = cluster.client_of(1..=1, 0).await.unrecorded().clone();
    let policy = BucketPolicy::default_bucket(3);
    cluster.until(secs(3)).await;
    client
        .create_bucket(BucketPolicy { name: BUCKET.to_owned(), conflict: ConflictRule::Linearizable, ..policy })
        .await?;
    for _ in 0..4 {
        cluster.sleep(secs(2)).await;
        let increment = async |turn: u64| {
            cluster.sleep(millis(2 * turn)).await;
            let began = cluster.now();
            let result = client.bucket(BUCKET).counter((turn % 8).to_string()).add(1).await;
            if cluster.now() > began + secs(2) {
                cluster.fail(format!("an increment has waited from {began:?} to {:?} for {result:?}", cluster.now()));
            }
        };
        join(join_all((0..100).map(increment)), client.truncate_bucket(BUCKET)).await.1?;
    }
    Ok(client.delete_bucket(BUCKET).await?)
}

async fn read_and_truncate(cluster: Cluster) -> ClientResult {
    let client = cluster.client_of(1..=1, 4).await.unrecorded().clone();
    client.create_bucket(BucketPolicy { name: BUCKET.to_owned(), ..BucketPolicy::default_bucket(3) }).await?;
    let get = Get {
        bucket: BUCKET.to_owned(),
        key: "key".into(),
        context: Bytes::new(),
        options: QuorumOptions::default(),
        part: Some(Part::Head),
    };
    for _ in 0..4 {
        client.bucket(BUCKET).put("key", vec![0; 1_000_000]).await?;
        let gets = try_join_all((0..200).map(|_| client.ask(&get)));
        try_join(gets, client.truncate_bucket(BUCKET)).await?;
    }
    Ok(client.delete_bucket(BUCKET).await?)
}
