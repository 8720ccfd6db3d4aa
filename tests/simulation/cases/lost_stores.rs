//! Nodes that start with an empty store, or with an old copy, in place of the store that they had.

use cartwheel_simulation::{Fault, Simulation, links, millis, secs};

/// Nodes 1 and 3 have a write. Node 3 loses its disk.
pub fn wiped_store(seed: u64) -> Simulation {
    missed_by_node_2(seed).named("an empty store").at(secs(4), Fault::Wipe(3))
}

/// Nodes 1 and 3 have a write. Node 3 starts with a copy of its store from before.
pub fn rolled_back_store(seed: u64) -> Simulation {
    missed_by_node_2(seed)
        .named("an older store")
        .configure(|config| config.repair.interval_ms = 100)
        .at(millis(200), Fault::CopyDisk(3))
        .at(secs(4), Fault::RollBack(3))
}

/// The same, but node 3 has lost the disk of that copy since, and was rebuilt on another one.
pub fn replaced_store_returns(seed: u64) -> Simulation {
    rolled_back_store(seed)
        .named("a store that was replaced")
        .at(millis(210), Fault::Wipe(3))
        .at(millis(220), Fault::Restart(vec![3]))
}

/// The old copy of node 3 has a corrupt record of a key that was written since. Nobody writes it again.
pub fn rolled_back_and_corrupt_store(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("an older store with a corrupt record")
        .configure(|config| config.repair.interval_ms = 100)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            for (second, item) in [(1, "milk"), (3, "eggs")] {
                cluster.until(secs(second)).await;
                carts.put("cart", item).await?;
            }
            cluster.until(secs(15)).await;
            carts.get("cart").r(3).await?;
            Ok(())
        })
        .at(secs(2), Fault::CopyDisk(3))
        .at(secs(5), Fault::RollBack(3))
        .at(secs(6), Fault::Corrupt { node: 3, key: "cart".into(), at: 300 })
        .at(secs(7), Fault::Restart(vec![3]))
}

/// Node 1 is down when node 3 is back, so neither 2 nor 3 knows of the write.
fn missed_by_node_2(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            cluster.until(secs(2)).await;
            carts.put("cart", "milk").await?;
            let others = cluster.client_of([2, 3], 0).await.bucket();
            cluster.until(secs(7)).await;
            while cluster.now() < secs(11) {
                if others.get("cart").await.is_ok_and(|read| read.is_absent()) {
                    cluster.fail("a read has missed the write");
                }
                cluster.sleep(secs(1)).await;
            }
            cluster.until(secs(20)).await;
            if others.get("cart").await?.is_absent() {
                cluster.fail("the write is gone");
            }
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![2]))
        .at(secs(4), Fault::Crash(vec![1]))
        .at(secs(5), Fault::Restart(vec![2, 3]))
        .at(secs(12), Fault::Restart(vec![1]))
}

/// Node 1 coordinates a write with a stuck disk, cut off from node 2. Node 3 stores the write and loses its disk: its
/// acknowledgement still counts when the disk of node 1 goes on.
pub fn wipe_during_write(seed: u64) -> Simulation {
    with_write_in_flight(seed)
        .named("a lost store that counts for an open write")
        .at(secs(3), Fault::Cut(links(&[1], &[2])))
}

/// The same while the store of node 1 is new and without a record, since it has never met node 2.
pub fn wipe_during_first_write(seed: u64) -> Simulation {
    with_write_in_flight(seed)
        .named("a lost store that counts for the first write")
        .at(secs(0), Fault::Cut(links(&[1], &[2])))
        // Else a comparison brings the write before the read.
        .at(secs(7), Fault::Cut(links(&[1], &[3])))
}

fn with_write_in_flight(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .client("alice", |cluster| async move {
            let writer = cluster.client_of([1], 0).await.bucket();
            let reader = cluster.client_of([2], 0).await.bucket();
            cluster.until(millis(3_970)).await;
            writer.put("cart", "milk").timeout(secs(20)).await?;
            // Node 3 may still refuse it.
            let _ = reader.get("cart").await;
            Ok(())
        })
        .at(secs(3), Fault::Stick(vec![1]))
        .at(secs(4), Fault::Wipe(3))
        .at(millis(4_100), Fault::Restart(vec![3]))
        .at(secs(8), Fault::Unstick(vec![1]))
}
