//! A put that times out and is sent again to another node, and what covers it then: the first
//! attempt stays on the disk of the node that was cut off.

use cartwheel::limits::DEDUP_IDS_MAX;
use cartwheel_client::Context;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::keys::key_on_first_three_nodes;
use super::without_repair;

/// The value is deleted with the context of a read.
pub fn deleted_value(seed: u64) -> Simulation {
    simulation(seed, "retries of a deleted value", |cluster| async move {
        let seen = retry(&cluster).await?;
        let carts = cluster.client_of([other(&cluster)], 0).await.bucket();
        carts.delete("cart", seen).await?;
        carts.get("cart").await?;
        look_again(&cluster).await
    })
}

/// The value is replaced with the context of a read.
pub fn replaced_value(seed: u64) -> Simulation {
    simulation(seed, "retries of a replaced value", |cluster| async move {
        let seen = retry(&cluster).await?;
        let carts = cluster.client_of([other(&cluster)], 0).await.bucket();
        carts.put("cart", "eggs").context(seen).await?;
        carts.get("cart").await?;
        look_again(&cluster).await
    })
}

/// More writes follow than a record keeps dedup ids, and then a delete.
pub fn value_on_busy_key(seed: u64) -> Simulation {
    simulation(seed, "retries on a busy key", |cluster| async move {
        let mut seen = retry(&cluster).await?;
        let carts = cluster.client_of([other(&cluster)], 0).await.bucket();
        for number in 0..2 * DEDUP_IDS_MAX {
            let put = carts.put("cart", format!("{number} eggs")).context(seen);
            seen = put.await?.context;
        }
        carts.delete("cart", seen).await?;
        look_again(&cluster).await
    })
}

/// The first attempt is read at node 1 alone, and deleted on the other side with that context.
pub fn value_from_minority_read(seed: u64) -> Simulation {
    simulation(seed, "retries of a value that a minority has shown", |cluster| async move {
        retry(&cluster).await?;
        let alone = cluster.client_of([1], 0).await.bucket();
        let seen = alone.get("cart").r(1).await?.context;
        let carts = cluster.client_of([other(&cluster)], 0).await.bucket();
        carts.delete("cart", seen).await?;
        if !carts.get("cart").await?.is_absent() {
            cluster.fail("the deleted value is shown");
        }
        look_again(&cluster).await
    })
}

/// Nobody touches the value, and both attempts are kept when node 1 is back.
pub fn live_value(seed: u64) -> Simulation {
    simulation(seed, "retries of a kept value", |cluster| async move {
        retry(&cluster).await?;
        look_again(&cluster).await
    })
}

/// A put is on its way from node 4 to an owner long after its deadline. The checker allows it to take effect, since its
/// outcome is unknown.
pub fn stalled_forward(seed: u64) -> Simulation {
    let stalled = links(&[4], &[1, 2, 3]);
    Simulation::from_seed(seed)
        .nodes(4)
        .named("a forwarded write that arrives after its deadline")
        .client("alice", |cluster| async move {
            let key = key_on_first_three_nodes(4);
            let (far, near) = (cluster.client_of([4], 0).await, cluster.client_of([3], 4).await);
            let (far, near) = (far.bucket(), near.bucket());
            cluster.until(secs(2)).await;
            let _ = far.put(&key, "milk").timeout(millis(500)).await;
            near.put(&key, "eggs").await?;
            cluster.until(secs(6)).await;
            match near.get(&key).r(3).await?.values.len() {
                1 => Ok(()),
                values => Err(format!("{values} values: the late put was taken").into()),
            }
        })
        .at(millis(1_990), Fault::Stall(stalled.clone()))
        .at(secs(5), Fault::Unstall(stalled))
}

/// Node 1 is cut off from before the first attempt until everything else is done.
fn simulation<F>(seed: u64, name: &str, alice: fn(Cluster) -> F) -> Simulation
where
    F: Future<Output = ClientResult> + 'static,
{
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named(name)
        .client("alice", alice)
        .at(millis(1_900), Fault::Cut(away.clone()))
        .at(secs(6), Fault::Mend(away))
}

/// Puts through node 1, in vain, and again through another; answers what a read there has seen.
async fn retry(cluster: &Cluster) -> Result<Context, cartwheel_client::Error> {
    // Before node 1 has noticed that it is alone.
    cluster.until(secs(2)).await;
    let carts = cluster.client_of([1], 0).await.bucket();
    let request = carts.new_request_id();
    let put = carts.put("cart", "milk").request_id(request).first_attempt();
    let answer = put.timeout(secs(1)).await;
    assert!(answer.is_err_and(|error| error.outcome_is_unknown()));
    let carts = cluster.client_of([other(cluster)], 0).await.bucket();
    carts.put("cart", "milk").request_id(request).await?;
    let seen = carts.get("cart").await?;
    assert_eq!(seen.values.len(), 1, "the retry was acknowledged");
    Ok(seen.context)
}

/// Which of the other nodes takes everything while node 1 is away: the one that node 1 asks first when
/// it is back has coordinated it in some runs, and has heard of it in others.
fn other(cluster: &Cluster) -> u64 {
    2 + cluster.dice().below(2)
}

/// Reads through each node once node 1 is back.
async fn look_again(cluster: &Cluster) -> ClientResult {
    cluster.until(secs(9)).await;
    for node in 1..=cluster.nodes() {
        let carts = cluster.client_of([node], 4).await.bucket();
        carts.get("cart").await?;
    }
    Ok(())
}
