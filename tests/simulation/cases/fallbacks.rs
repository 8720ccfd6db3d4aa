//! Fallbacks that stand in for owners, on a key that the nodes 1, 2 and 3 own.

use cartwheel::bucket::Bucket;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::keys::key_on_first_three_nodes;

/// All owners are down while a value is put, and there is a fallback for each.
pub fn all_owners_down(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("fallbacks of all owners")
        .nodes(6)
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            let carts = cluster.client_of([4, 5, 6], 4).await.bucket();
            let key = key_on_first_three_nodes(6);
            carts.put(&key, "milk").await?;
            match carts.get(&key).await?.values.len() {
                1 => Ok(()),
                other => Err(format!("{other} values").into()),
            }
        })
        .at(secs(1), Fault::Crash(vec![1, 2, 3]))
        .at(secs(6), Fault::Restart(vec![1, 2, 3]))
}

/// Fallbacks mint a dot, hand the record over and drop it; later they mint another for the same key, of
/// whose past they know nothing any more (REPLICATION.md, "Origins and dots").
pub fn write_after_handoff(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("fallbacks that write again")
        .nodes(5)
        .client("alice", |cluster| async move {
            let key = key_on_first_three_nodes(5);
            let carts = cluster.client_of([4, 5], 4).await.bucket();
            cluster.until(secs(3)).await;
            carts.put(&key, "milk").await?;
            cluster.until(secs(20)).await;
            carts.put(&key, "eggs").await?;
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![1, 2, 3]))
        .at(secs(5), Fault::Restart(vec![1, 2, 3]))
        .at(secs(18), Fault::Crash(vec![1, 2, 3]))
        .at(secs(25), Fault::Restart(vec![1, 2, 3]))
}

/// Node 3 gets its writes from a fallback over a slow link, while the record changes: the delivery of an
/// older record must not take away the hint of the newer (REPLICATION.md, "Hints").
pub fn handoff_during_writes(seed: u64) -> Simulation {
    let slow = links(&[3], &[4, 5]);
    Simulation::from_seed(seed)
        .named("fallbacks of a writer that goes on")
        .nodes(5)
        .configure(|config| config.repair.hint_round_ms = 100)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1, 2], 4).await.bucket();
            let key = key_on_first_three_nodes(5);
            cluster.until(secs(3)).await;
            let mut seen = carts.put(&key, "item-0").await?.context;
            for at in 1..100 {
                let put = carts.put(&key, format!("item-{at}")).context(&seen);
                seen = put.await?.context;
                cluster.sleep(millis(50)).await;
            }
            cluster.until(secs(20)).await;
            Ok(())
        })
        .at(secs(1), Fault::partition(&[3], &[1, 2]))
        .at(secs(1), Fault::SlowLinks(slow, millis(300)))
        .converges_within(secs(8))
}

/// Node 1 is so slow that the only fallback stands in for it, and the disks of the other owners are stuck:
/// the value is in one place (REPLICATION.md, "Put").
pub fn slow_owner(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("fallback of a slow owner")
        .nodes(4)
        .configure(|config| config.links.idle_timeout_ms = 60_000)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([2], 0).await.bucket();
            cluster.until(secs(3)).await;
            // It is in too few places to be acknowledged.
            let _ = carts.put(key_on_first_three_nodes(4), "milk").timeout(secs(3)).await;
            Ok(())
        })
        .at(secs(2), Fault::Hold(links(&[1], &[2])))
        .at(millis(4_300), Fault::Release(links(&[1], &[2])))
        .at(secs(2), Fault::Stick(vec![2, 3]))
        .at(secs(7), Fault::Unstick(vec![2, 3]))
}

/// Two acknowledgements of owners are required, and fallbacks stand in for two of three.
pub fn with_pw_2(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("fallbacks where owners are required")
        .nodes(5)
        .configure(|config| config.links.idle_timeout_ms = 60_000)
        .client("alice", two_of_owners)
        .at(secs(4), Fault::Crash(vec![3]))
        .at(secs(4), Fault::Stick(vec![2]))
        .at(secs(9), Fault::Unstick(vec![2]))
}

async fn two_of_owners(cluster: Cluster) -> ClientResult {
    let policy = Bucket { name: "carts".to_owned(), w: 3.into(), pw: 2, ..Bucket::default_bucket(3) };
    let carts = cluster.client_of([1], 0).await;
    let carts = carts.create_bucket(policy).await?;
    cluster.until(secs(6)).await;
    for cart in 0..20 {
        // Whether it is acknowledged is for the judge to weigh.
        let put = carts.put(format!("cart-{cart}"), "milk");
        let _ = put.timeout(millis(1_500)).await;
    }
    Ok(())
}
