//! A client that asks for more than a node can have under way. A coordinator queues the requests fairly. A replica that
//! several coordinators overload refuses some requests at once, and serves the rest.

use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel_client::{Bucket, BucketPolicy, Error, QuorumKind};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, millis, secs};
use futures::future::{join_all, try_join_all};

/// How many reads of as many keys are begun at once: each reaches all five nodes, a shard waits for
/// the disk to bring 512 records, and every other record is not in memory.
const READS: u64 = 5_000;

/// How long any of them may take: what is taken is served, and what is not is refused at once.
const PATIENCE: Duration = secs(5);

pub fn simulation(seed: u64) -> Simulation {
    Simulation::from_seed(seed).named("a flood").nodes(5).shards(1).client("everybody", everybody)
}

/// While one host floods a node with reads from disk, the reads of another host succeed.
pub fn beside_a_bystander(seed: u64) -> Simulation {
    let greedy = async |cluster: Cluster| {
        let mut buckets = Vec::new();
        for _ in 0..20 {
            buckets.push(cluster.client_of([1], 0).await.unrecorded().bucket("default"));
        }
        cluster.until(secs(3)).await;
        join_all((0..20_000).map(|at| read(&buckets[at as usize % buckets.len()], at))).await;
        cluster.note("the flood is over");
        Ok(())
    };
    let bystander = async |cluster: Cluster| {
        let bucket = cluster.client_of([1], 0).await.unrecorded().bucket("default");
        let reads = (0..100).map(async |at| {
            cluster.until(secs(3) + millis(at / 2)).await;
            bucket.get(format!("modest-{at}")).timeout(millis(250)).await
        });
        try_join_all(reads).await?;
        Ok(())
    };
    let simulation = Simulation::from_seed(seed).named("a flood beside a bystander").nodes(1);
    simulation.client("greedy", greedy).client("bystander", bystander)
}

async fn everybody(cluster: Cluster) -> ClientResult {
    let mut buckets = Vec::new();
    let wide = BucketPolicy { name: "wide".to_owned(), n: 5, ..BucketPolicy::default_bucket(3) };
    cluster.until(secs(2)).await;
    cluster.client().await.unrecorded().create_bucket(wide).await?;
    // A connection carries a thousand requests at once.
    for connection in 0..READS / 1_000 {
        let client = cluster.client_of([1 + connection], 0).await;
        buckets.push(client.unrecorded().bucket("wide"));
    }
    cluster.until(secs(3)).await;
    let begun = cluster.now();
    let reads = (0..READS).map(|at| read(&buckets[(at / 1_000) as usize], at));
    let answers = join_all(reads).await;
    let refused = answers.iter().filter(|answer| is_overloaded(answer)).count();
    let served = answers.iter().filter(|answer| answer.is_ok()).count();
    cluster.note(&format!("{served} reads served, {refused} refused"));
    if refused == 0 {
        cluster.fail(format!("of {READS} reads at once none was refused"));
    }
    if served + refused != answers.len() || served == 0 {
        let others = answers.iter().filter(|answer| !is_overloaded(answer));
        let other = others.filter_map(|answer| answer.as_ref().err()).next();
        cluster.fail(format!("{served} served, {refused} refused, and {other:?}"));
    }
    if cluster.now() > begun + PATIENCE {
        cluster.fail("what is refused is refused at once");
    }
    Ok(())
}

async fn read(bucket: &Bucket, at: u64) -> Result<(), Error> {
    let read = bucket.get(format!("key-{at}")).r(QuorumKind::All).timeout(PATIENCE);
    read.await.map(|_| ())
}

/// A refusal by the replica of another node reaches the client as `QuorumUnreachable`.
fn is_overloaded(answer: &Result<(), Error>) -> bool {
    let refusal = answer.as_ref().err().and_then(Error::refusal);
    matches!(refusal, Some(RequestError::Overloaded { .. } | RequestError::QuorumUnreachable { .. }))
}
