//! A put with `if_absent` through an owner that has missed the key.

use cartwheel::bucket::Bucket;
use cartwheel::message::client::RequestError;
use cartwheel_client::Error;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, secs};

use super::without_repair;

/// Node 1 is cut off while the keys are put, and back when the keys are put again through it.
pub fn simulation(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("conditional puts")
        .client("alice", alice)
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(8), Fault::Mend(away))
}

async fn alice(cluster: Cluster) -> ClientResult {
    let policy = Bucket { name: "unique".to_owned(), strict: true, ..Bucket::default_bucket(3) };
    let near = cluster.client_of([2], 0).await;
    let near = near.create_bucket(policy).await?;
    let missed = cluster.client_of([1], 0).await.unrecorded().bucket("unique");
    // The first owner of a key decides its conditions: with so many keys, node 1 decides some.
    let names: Vec<String> = (0..20).map(|number| format!("name-{number}")).collect();
    // The links are down by then.
    cluster.until(secs(5)).await;
    for name in &names {
        near.put(name, "alice").await?;
    }
    // They are up again.
    cluster.until(secs(14)).await;
    for name in &names {
        match missed.put(name, "bob").if_absent().await {
            Err(Error::Refused { refusal: RequestError::ConditionFailed { .. }, .. }) => {}
            other => cluster.fail(format!("{name} was taken twice: {other:?}")),
        }
    }
    Ok(())
}
