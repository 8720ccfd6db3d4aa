//! Requests that are between a session and their shard when their bucket is truncated.

use bytes::Bytes;
use cartwheel::message::client::{Get, Part, QuorumOptions};
use cartwheel_client::BucketPolicy;
use cartwheel_simulation::{ClientResult, Cluster, Simulation};
use futures::future::{try_join, try_join_all};

const BUCKET: &str = "flushed";

/// Each truncation gives the key another hash, and so perhaps another shard. The gets of a large value wait for their
/// memory after their shard is chosen, which widens the race.
pub fn beside_requests(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("requests beside truncations").nodes(3);
    simulation.configure(|config| config.ring.partitions = 8).client("reader", read_and_truncate)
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
