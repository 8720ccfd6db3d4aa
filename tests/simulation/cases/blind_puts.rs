//! Where conflicts are refused, a put without a context through an owner that has missed the key.

use cartwheel::bucket::Bucket;
use cartwheel::message::client::RequestError;
use cartwheel::version::ConflictRule;
use cartwheel_client::Error;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, secs};

use super::without_repair;

/// Node 1 is cut off while the key is put, and back when the key is put again through it.
pub fn simulation(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("blind puts")
        .client("alice", alice)
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(6), Fault::Mend(away))
}

async fn alice(cluster: Cluster) -> ClientResult {
    let policy = Bucket { name: "unique".to_owned(), conflict: ConflictRule::Refuse, ..Bucket::default_bucket(3) };
    let near = cluster.client_of([2], 0).await;
    let near = near.create_bucket(policy.clone()).await?;
    let missed = cluster.client_of([1], 0).await.create_bucket(policy).await?;
    // The links are down by then.
    cluster.until(secs(5)).await;
    near.put("name", "alice").await?;
    // They are up again.
    cluster.until(secs(12)).await;
    match missed.put("name", "bob").await {
        Err(Error::Refused { refusal: RequestError::ContextRequired, .. }) => Ok(()),
        other => {
            cluster.fail(format!("a name was taken twice: {other:?}"));
            Ok(())
        }
    }
}
