//! Registers that are too large for the record cache, so that the other owners reply to a get from their cached ballots.

use cartwheel::bucket::Bucket;
use cartwheel::version::ConflictRule;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, secs};

use super::without_repair;

const BUCKET: &str = "registers";
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// Node 3 misses the second write of each key, and then coordinates its get.
pub fn read_at_a_stale_owner(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("cached ballots")
        .configure(without_repair)
        .client("alice", alice)
        .at(secs(6), Fault::Cut(away.clone()))
        .at(secs(12), Fault::Mend(away))
}

async fn alice(cluster: Cluster) -> ClientResult {
    let (old, new) = (vec![1; 1000], vec![2; 1000]);
    let (writer, reader) = (cluster.client_of([1], 4).await, cluster.client_of([3], 4).await);
    let policy = Bucket { name: BUCKET.to_owned(), conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
    writer.unrecorded().create_bucket(policy).await?;
    for key in KEYS {
        writer.unrecorded().bucket(BUCKET).put(key, old.clone()).await?;
    }
    cluster.until(secs(9)).await;
    for key in KEYS {
        writer.unrecorded().bucket(BUCKET).put(key, new.clone()).await?;
    }
    cluster.until(secs(15)).await;
    for key in KEYS {
        if reader.unrecorded().bucket(BUCKET).get(key).await?.values.iter().any(|value| value.bytes != new) {
            cluster.fail(format!("the get of {key} has returned an overwritten value"));
        }
    }
    Ok(())
}
