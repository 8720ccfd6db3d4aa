//! The mechanisms whose cost follows what has changed: key logs, the index of tombstones, and erasure.

use cartwheel::anti_entropy::merkle::leaf_of;
use cartwheel::bucket::Bucket;
use cartwheel::config::Config;
use cartwheel::key::KeyHash;
use cartwheel::message::client::{JobChange, JobKind};
use cartwheel_simulation::{Alone, Fault, Simulation, links, millis, secs};

/// One slice with a key log, and no hinted handoff.
fn logged(config: &mut Config) {
    config.ring.partitions = 1;
    config.repair.key_log_records_min = 0;
    config.repair.hint_round_ms = 3_600_000;
    config.repair.interval_ms = 200;
    config.repair.max_write_age_ms = 3_000;
}

/// Node 3 misses an overwrite while repair is paused. So many writes follow that no key log has the overwrite any more.
pub fn difference_beyond_the_key_logs(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("a difference that is older than the key logs")
        .step(millis(2))
        .configure(logged)
        .converges_by(Alone::AntiEntropy)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            let put = carts.put("cart", "milk").w(3).await?;
            cluster.change_jobs(JobKind::Repair, JobChange::Pause).await?;
            cluster.until(secs(6)).await;
            carts.put("cart", "eggs").context(put.context).await?;
            cluster.until(secs(12)).await;
            let mut context = carts.put("busy", "0").w(3).await?.context;
            for number in 1..400 {
                context = carts.put("busy", number.to_string()).context(context).w(3).await?.context;
            }
            cluster.change_jobs(JobKind::Repair, JobChange::Resume).await
        })
        .at(secs(3), Fault::Cut(away.clone()))
        .at(secs(7), Fault::Mend(away))
}

/// Another key of the default bucket in the same Merkle leaf, on a ring of one partition.
fn key_in_the_leaf_of(key: &str) -> String {
    let leaf = |key: &str| leaf_of(KeyHash::of(Bucket::default_bucket(3).id, key.as_bytes()), 0);
    let mut others = (0..100_000).map(|number| format!("other-{number}"));
    others.find(|other| leaf(other) == leaf(key)).expect("a slice has only 1024 leaves")
}

/// Node 3 returns with a copy of its store that has a value whose tombstone the other owners have purged since.
pub fn old_copy_after_a_purge(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("an old copy with a value that the key logs show as purged")
        .step(millis(8))
        .configure(logged)
        .settles_within(secs(30))
        .client("alice", |cluster| async move {
            let carts = cluster.client().await.bucket();
            // A leaf that is empty on one side is pulled whole.
            carts.put(key_in_the_leaf_of("cart"), "eggs").w(3).await?;
            let put = carts.put("cart", "milk").w(3).await?;
            cluster.until(secs(9)).await;
            carts.delete("cart", put.context).w(3).await?;
            cluster.until(secs(30)).await;
            Ok(())
        })
        .at(secs(8), Fault::CopyDisk(3))
        .at(secs(24), Fault::RollBack(3))
        .at(secs(25), Fault::Restart(vec![3]))
}

/// Keys are deleted while the scrub is paused, so only the index can find their tombstones.
pub fn deletes_without_the_scrub(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("deletes while the scrub is paused")
        .step(millis(8))
        .configure(logged)
        .settles_within(secs(30))
        .client("alice", |cluster| async move {
            let carts = cluster.client().await.bucket();
            cluster.change_jobs(JobKind::Scrub, JobChange::Pause).await?;
            cluster.until(secs(4)).await;
            for key in (0..10).map(|number| format!("cart-{number}")) {
                let put = carts.put(key.clone(), "milk").await?;
                carts.delete(key, put.context).await?;
            }
            Ok(())
        })
}

/// Node 3 has missed a delete when an erasure is requested, and repair stays paused for some time.
pub fn erasure_beside_a_stale_owner(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("an erasure while an owner has missed the delete")
        .step(millis(8))
        .configure(logged)
        .settles_within(secs(40))
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            let put = carts.put("cart", "a secret").w(3).await?;
            cluster.change_jobs(JobKind::Repair, JobChange::Pause).await?;
            cluster.until(secs(6)).await;
            carts.delete("cart", put.context).await?;
            cluster.until(secs(12)).await;
            cluster.erase("a secret").await?;
            cluster.until(secs(22)).await;
            cluster.change_jobs(JobKind::Repair, JobChange::Resume).await
        })
        .at(secs(3), Fault::Cut(away.clone()))
        .at(secs(7), Fault::Mend(away))
}

/// The fallback, node 4, has had a corrupt record, which leaves a Merkle leaf of a slice that it does not own unknown.
pub fn erasure_after_a_corrupt_hint(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2, 4]);
    Simulation::from_seed(seed)
        .nodes(4)
        .named("an erasure after a fallback has had a corrupt record")
        .step(millis(8))
        .configure(|config| {
            logged(config);
            config.repair.hint_round_ms = 1_000;
        })
        .settles_within(secs(40))
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            cluster.until(secs(7)).await;
            let put = carts.put("cart", "a secret").w(3).await?;
            cluster.until(secs(16)).await;
            carts.delete("cart", put.context).await?;
            cluster.erase("a secret").await
        })
        .at(secs(3), Fault::Cut(away.clone()))
        .at(secs(9), Fault::Corrupt { node: 4, key: "cart".into(), at: 300 })
        .at(secs(12), Fault::Mend(away))
}
