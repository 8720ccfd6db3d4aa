//! Disks that fill up, and get space again.

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, RequestError};
use cartwheel::ring::layout::Phase;
use cartwheel::version::ConflictRule;
use cartwheel_client::{Error, NodeId};
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, Simulation, millis, secs};

/// The disk of node 3 is exhausted, then that of node 2 as well.
pub fn one_owner_then_two(seed: u64) -> Simulation {
    simulation(seed, "full disks")
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            let first = carts.put("first", "milk").w(3).await?;
            cluster.until(secs(4)).await;
            carts.put("second", "eggs").await?;
            cluster.until(secs(7)).await;
            for node in [1, 2] {
                let carts = cluster.client_of([node], 0).await.bucket();
                let refusal = carts.put("third", "bread").await.err().ok_or("a put was taken")?;
                let is_typed = matches!(refusal.refusal(), Some(RequestError::DiskFull { .. }));
                assert!(is_typed && !refusal.outcome_is_unknown(), "{refusal}");
            }
            assert!(!carts.get("second").r(3).await?.is_absent());
            carts.delete("first", first.context).w(3).await?;
            cluster.until(secs(11)).await;
            carts.put("third", "bread").w(3).await?;
            Ok(())
        })
        .at(secs(2), Fault::FreeSpace(3, 30))
        .at(secs(5), Fault::FreeSpace(2, 30))
        .at(secs(9), Fault::FreeSpace(2, 1_000))
        .at(secs(9), Fault::FreeSpace(3, 1_000))
}

/// Node 3 misses some keys while its disk is exhausted. Then node 2 fails, and the disk of node 1 is exhausted too.
pub fn exhausted_owners(seed: u64) -> Simulation {
    simulation(seed, "exhausted owners")
        .client("alice", async |cluster: Cluster| -> ClientResult {
            let client = cluster.client_of([1], 4).await;
            let client = client.unrecorded();
            cluster.until(secs(2)).await;
            client.create_bucket(bucket("locks", ConflictRule::Linearizable)).await?;
            client.create_bucket(bucket("cache", ConflictRule::Lww)).await?;
            // Retries of a refused put would outlast the faults.
            let client = cluster.client_of([1], 0).await;
            let locks = client.unrecorded().bucket("locks");
            let cache = client.unrecorded().bucket("cache");
            cluster.until(secs(5)).await;
            for key in ["read", "renewed"] {
                locks.put(key, "holder").await?;
                cache.put(key, "value").await?;
            }
            cluster.until(secs(9)).await;
            for bucket in [&locks, &cache] {
                // With node 2 down, the put needs the disk of node 3.
                refused(bucket.put("new", "value").await, is_disk_full)?;
                assert!(bucket.get("new").await?.is_absent());
            }
            cluster.until(secs(11)).await;
            locks.put("renewed", "holder").ttl(secs(60)).await?;
            for bucket in [&locks, &cache] {
                assert!(!bucket.get("read").await?.is_absent());
                bucket.put("read", "other").await?;
                refused(bucket.put("read", "a longer value").await, is_disk_full)?;
            }
            cluster.until(secs(14)).await;
            for bucket in [&locks, &cache] {
                refused(bucket.put("read", "again").await, is_disk_full)?;
                assert!(!bucket.get("read").await?.is_absent());
                bucket.delete("read").await?;
            }
            Ok(())
        })
        .at(secs(4), Fault::FreeSpace(3, 30))
        .at(secs(7), Fault::Kill(vec![2]))
        .at(secs(10), Fault::FreeSpace(1, 30))
        .at(secs(13), Fault::FreeSpace(3, 5))
        .at(secs(16), Fault::FreeSpace(1, 1_000))
        .at(secs(16), Fault::FreeSpace(3, 1_000))
}

/// Every node refuses what grows a record of a bucket over its quota, and nothing else.
pub fn over_a_quota(seed: u64) -> Simulation {
    simulation(seed, "over a quota").client("alice", async |cluster: Cluster| -> ClientResult {
        let client = cluster.client().await;
        let client = client.unrecorded();
        cluster.until(secs(2)).await;
        for (name, conflict) in [("locks", ConflictRule::Linearizable), ("cache", ConflictRule::Lww)] {
            client.create_bucket(Bucket { quota_bytes: 5, ..bucket(name, conflict) }).await?;
            client.bucket(name).put("report", "holder").await?;
        }
        cluster.until(secs(12)).await;
        for node in 1..=3 {
            let client = cluster.client_of([node], 4).await;
            let locks = client.unrecorded().bucket("locks");
            let cache = client.unrecorded().bucket("cache");
            let version = locks.get("report").await?.version.ok_or("no version")?;
            locks.put("report", "holder").if_version(version).ttl(secs(60)).await?;
            cache.put("report", "holder").ttl(secs(60)).await?;
            for bucket in [locks, cache] {
                for (key, value) in [("report", "a longer value"), ("new", "")] {
                    refused(bucket.put(key, value).await, |error| matches!(error, RequestError::QuotaExceeded { .. }))?;
                }
            }
        }
        Ok(())
    })
}

/// Node 1 has no room for a hint, and marks a slice as dirty while its clock is two hours ahead.
pub fn dirty_slice_by_a_fast_clock(seed: u64) -> Simulation {
    simulation(seed, "a dirty slice by a fast clock")
        .at_most(secs(200))
        .client("alice", async |cluster: Cluster| -> ClientResult {
            let client = cluster.client_of([1], 4).await;
            cluster.until(secs(8)).await;
            client.bucket().put("cart", "milk").await?;
            for (second, expected) in [(20, 1), (45, 0)] {
                cluster.until(secs(second)).await;
                let owners = client.unrecorded().hints().await?.owners;
                let dirty: u64 = owners.iter().map(|owner| owner.dirty_slices).sum();
                if dirty != expected {
                    cluster.fail(format!("{dirty} slices are dirty after {second} s, not {expected}"));
                }
            }
            Ok(())
        })
        .at(secs(3), Fault::FreeSpace(1, 150))
        .at(secs(3), Fault::FreeSpace(3, 30))
        .at(secs(3), Fault::Machine(1, MachineFault::JumpClock(7_200_000)))
        .at(secs(21), Fault::Machine(1, MachineFault::SetClockRight))
        .at(secs(21), Fault::FreeSpace(1, 1_000))
        .at(secs(21), Fault::FreeSpace(3, 1_000))
}

fn bucket(name: &str, conflict: ConflictRule) -> Bucket {
    Bucket { name: name.to_owned(), conflict, ..Bucket::default_bucket(3) }
}

fn is_disk_full(error: &RequestError) -> bool {
    matches!(error, RequestError::DiskFull { .. })
}

/// Fails unless a put has certainly had no effect, for the expected reason.
fn refused<T>(result: Result<T, Error>, is_expected: fn(&RequestError) -> bool) -> ClientResult {
    match result {
        Ok(_) => Err("a put was taken".into()),
        Err(error) if error.refusal().is_some_and(is_expected) && !error.outcome_is_unknown() => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The node that joins is below its low watermark for a while.
pub fn joining_node(seed: u64) -> Simulation {
    simulation(seed, "a low disk under a transfer")
        .joining(1)
        .client("operator", |cluster| async move {
            let client = cluster.client_of([1], 4).await;
            for key in 0..16 {
                client.bucket().put(format!("cart-{key}"), "milk").await?;
            }
            cluster.until(secs(3)).await;
            let (client, node, state) = (client.unrecorded(), NodeId(4), MemberState::Active);
            client.change_member(MemberChange { node, state }).await?;
            client.force_layout().await?;
            for (second, phase) in [(7, Phase::Copying), (14, Phase::Stable)] {
                cluster.until(secs(second)).await;
                assert_eq!(client.cluster().await?.view.phase, phase);
            }
            Ok(())
        })
        .at(secs(1), Fault::FreeSpace(4, 150))
        .at(secs(8), Fault::FreeSpace(4, 1_000))
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(8)).configure(|config| {
        config.ring.partitions = 4;
        config.gossip.round_ms = 100;
    })
}
