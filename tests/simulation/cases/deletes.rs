//! A delete that is coordinated by an owner which has never had the value, and one that an owner
//! with the value has not heard of.

use cartwheel::bucket::{Bucket, BucketDurability};
use cartwheel::version::ConflictRule;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::without_repair;

/// Node 1 is cut off while the value is put; when it is back, the delete goes through it.
pub fn simulation(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("deletes")
        .client("alice", alice)
        .at(secs(1), Fault::Cut(away.clone()))
        .at(secs(5), Fault::Mend(away))
}

async fn alice(cluster: Cluster) -> ClientResult {
    // Of what is sent again nobody knows how many versions it has made.
    let carts = cluster.client_of([2], 0).await.bucket();
    // The links are down by then.
    cluster.until(secs(4)).await;
    let put = carts.put("cart", "milk").await?;
    // They are up again.
    cluster.until(secs(10)).await;
    let carts = cluster.client_of([1], 0).await.bucket();
    carts.delete("cart", put.context).await?;
    Ok(())
}

/// All owners have the value, and node 3 is cut off while it is deleted. Then it is asked alone, by
/// a client that hands in the context of the delete.
pub fn read_of_stale_owner(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("deletes that one owner missed")
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            let put = carts.put("cart", "milk").w(3).await?;
            // The links are down by then.
            cluster.until(secs(4)).await;
            let deleted = carts.delete("cart", put.context).await?;
            let missed = cluster.client_of([3], 0).await.bucket();
            let get = missed.get("cart").context(deleted.context).r(1);
            // That it has not caught up is an honest answer.
            let _ = get.timeout(secs(1)).await;
            Ok(())
        })
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(8), Fault::Mend(away))
}

/// Node 1 is cut off, and takes a delete and then another client's put, beside a value that neither has seen. That client
/// hands its context in at node 2, where the first one reads with the context of its delete.
pub fn before_a_put_of_another_client(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("deletes before a put of another client")
        .client("alice", |cluster| async move {
            let there = cluster.client_of([2], 0).await.bucket();
            let put = there.put("cart", "milk").w(3).await?;
            cluster.until(secs(4)).await;
            let here = cluster.client_of([1], 0).await.bucket();
            let deleted = here.delete("cart", put.context).w(1).await?;
            cluster.until(secs(6)).await;
            let get = there.get("cart").context(deleted.context);
            // That it has not caught up is an honest answer.
            let _ = get.timeout(secs(1)).await;
            Ok(())
        })
        .client("bob", |cluster| async move {
            let there = cluster.client_of([3], 0).await.bucket();
            cluster.until(secs(1)).await;
            there.put("cart", "bread").w(3).await?;
            cluster.until(secs(5)).await;
            let here = cluster.client_of([1], 0).await.bucket();
            let put = here.put("cart", "eggs").w(1).await?;
            there.put("cart", "more eggs").context(put.context).await?;
            Ok(())
        })
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(8), Fault::Mend(away))
}

/// All owners of a buffered bucket have the value and its delete, and node 3 loses power before it has
/// synced the delete. Then it is asked alone, as above.
pub fn read_after_unsynced_delete(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .configure(without_repair)
        .named("deletes that one owner forgot")
        .client("alice", |cluster| async move {
            let policy = Bucket {
                name: "quick".to_owned(),
                durability: BucketDurability::Buffered,
                ..Bucket::default_bucket(3)
            };
            let quick = cluster.client().await.create_bucket(policy.clone()).await?;
            let put = quick.put("cart", "milk").w(3).await?;
            // The value is synced by then, and the delete will not be.
            cluster.until(secs(4)).await;
            let deleted = quick.delete("cart", put.context).w(3).await?;
            // Node 3 is back.
            cluster.until(secs(7)).await;
            let stale_owner = cluster.client_of([3], 0).await.create_bucket(policy).await?;
            let get = stale_owner.get("cart").context(deleted.context).r(1);
            let _ = get.timeout(secs(1)).await;
            Ok(())
        })
        .at(millis(3_900), Fault::StickSyncs(vec![3]))
        .at(secs(5), Fault::Crash(vec![3]))
        .at(secs(6), Fault::Restart(vec![3]))
}

/// All owners have the value, and node 3 is cut off while it is deleted and the others compare their data for long.
/// Then it is read there, with the help of one of them.
pub fn missed_during_tombstone_gc(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .configure(|config| {
            without_repair(config);
            config.repair.interval_ms = 300;
            config.repair.max_write_age_ms = 1_000;
        })
        .named("deletes that an owner misses")
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            let put = carts.put("cart", "milk").w(3).await?;
            // The links are down by then.
            cluster.until(secs(4)).await;
            carts.delete("cart", put.context).await?;
            // They are up again.
            cluster.until(secs(20)).await;
            let missed = cluster.client_of([3], 0).await.bucket();
            missed.get("cart").timeout(secs(5)).await?;
            Ok(())
        })
        .at(secs(2), Fault::Cut(away.clone()))
        .at(millis(19_950), Fault::Mend(away))
}

/// Where the last writer wins, a delete takes what its context covers and leaves what is newer.
pub fn with_an_old_context(seed: u64) -> Simulation {
    Simulation::from_seed(seed).configure(without_repair).named("deletes with an old context").client(
        "alice",
        |cluster| async move {
            let policy = Bucket { name: "latest".to_owned(), conflict: ConflictRule::Lww, ..Bucket::default_bucket(3) };
            let latest = cluster.client().await.create_bucket(policy).await?;
            let old = latest.put("cart", "milk").await?;
            latest.put("cart", "eggs").await?;
            latest.delete("cart", old.context).await?;
            let left = latest.get("cart").await?;
            if left.value().ok().flatten().is_none_or(|value| value != "eggs") {
                cluster.fail(format!("the newer value is gone: {left:?}"));
            }
            Ok(())
        },
    )
}
