//! Disks that fill up, and get space again.

use cartwheel::layout::Phase;
use cartwheel::membership::MemberState;
use cartwheel::message::client::{MemberChange, RequestError};
use cartwheel_client::NodeId;
use cartwheel_simulation::{Fault, Simulation, millis, secs};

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
        .at(secs(2), Fault::FreeSpace(3, 10))
        .at(secs(5), Fault::FreeSpace(2, 10))
        .at(secs(9), Fault::FreeSpace(2, 1_000))
        .at(secs(9), Fault::FreeSpace(3, 1_000))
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
