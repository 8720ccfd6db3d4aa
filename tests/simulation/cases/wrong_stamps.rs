//! Last-writer-wins puts whose stamps could disagree with their order: "new" is acknowledged after "old" has ended.

use cartwheel_client::{BucketPolicy, ConflictRule};
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, MachineFault, RecordedBucket, Simulation, links, millis, secs,
};

use super::without_repair;

const DAY_MS: i64 = 86_400_000;

/// The first put waits in the socket of a paused node.
pub fn paused_node(seed: u64) -> Simulation {
    simulation(seed, "an old put in a paused node")
        .client("alice", |cluster| async move {
            let (one, two) = (sessions(&cluster, 1).await?, sessions(&cluster, 2).await?);
            cluster.until(millis(3_100)).await;
            let _ = one.put("cart", "old").timeout(millis(300)).await;
            two.put("cart", "new").await?;
            cluster.until(secs(7)).await;
            has_the_new_value(&two).await
        })
        .at(secs(3), Fault::Machine(1, MachineFault::Pause))
        .at(secs(4), Fault::Machine(1, MachineFault::RunAgain))
}

/// Node 1 starts alone, with its clock a day ahead.
pub fn lone_fast_clock(seed: u64) -> Simulation {
    simulation(seed, "a lone clock that is a day ahead")
        .client("alice", |cluster| async move {
            let (one, two) = (sessions(&cluster, 1).await?, sessions(&cluster, 2).await?);
            cluster.until(secs(8)).await;
            one.put("cart", "old").w(1).await?;
            cluster.until(secs(14)).await;
            two.put("cart", "new").await?;
            cluster.until(secs(19)).await;
            has_the_new_value(&two).await
        })
        .at(secs(3), Fault::Kill(vec![1, 2, 3]))
        .at(secs(3), Fault::Machine(1, MachineFault::JumpClock(DAY_MS)))
        .at(secs(4), Fault::Restart(vec![1]))
        .at(secs(10), Fault::Kill(vec![1]))
        .at(secs(10), Fault::Machine(1, MachineFault::SetClockRight))
        .at(secs(11), Fault::Restart(vec![2, 3]))
        .at(secs(16), Fault::Restart(vec![1]))
}

/// All clocks are a day ahead while node 1 misses a put. It coordinates the next one when they are right again.
pub fn all_clocks_fast(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3]);
    let simulation = simulation(seed, "clocks that were all a day ahead")
        .configure(without_repair)
        .client("alice", |cluster| async move {
            let (one, two) = (sessions(&cluster, 1).await?, sessions(&cluster, 2).await?);
            cluster.until(secs(8)).await;
            two.put("cart", "old").await?;
            cluster.until(secs(21)).await;
            one.put("cart", "new").await?;
            has_the_new_value(&two).await
        })
        .at(secs(7), Fault::Cut(away.clone()))
        .at(secs(12), Fault::Mend(away));
    with_all_clocks_ahead(simulation)
}

/// A put has the context of a value that was stamped while all clocks were a day ahead.
pub fn future_stamp_in_context(seed: u64) -> Simulation {
    let simulation = simulation(seed, "a context with a stamp from the future").client("alice", |cluster| async move {
        let sessions = sessions(&cluster, 2).await?;
        cluster.until(secs(8)).await;
        let old = sessions.put("cart", "old").await?;
        cluster.until(secs(21)).await;
        sessions.put("cart", "new").context(old.context).await?;
        has_the_new_value(&sessions).await
    });
    with_all_clocks_ahead(simulation)
}

fn with_all_clocks_ahead(simulation: Simulation) -> Simulation {
    (1..=3).fold(simulation, |simulation, node| {
        simulation
            .at(secs(2), Fault::Machine(node, MachineFault::JumpClock(DAY_MS)))
            .at(secs(11), Fault::Machine(node, MachineFault::SetClockRight))
    })
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(8))
}

async fn sessions(cluster: &Cluster, node: u64) -> Result<RecordedBucket, cartwheel_client::Error> {
    let policy =
        BucketPolicy { name: "sessions".to_owned(), conflict: ConflictRule::Lww, ..BucketPolicy::default_bucket(3) };
    cluster.client_of([node], 4).await.create_bucket(policy).await
}

async fn has_the_new_value(sessions: &RecordedBucket) -> ClientResult {
    let cart = sessions.get("cart").r(3).await?;
    if cart.value().ok().flatten().is_none_or(|value| value != "new") {
        return Err(format!("the last writer has not won: {:?}", cart.value().ok().flatten()).into());
    }
    Ok(())
}
