//! Two zones that are cut off from each other for a while.

use cartwheel::bucket::Bucket;
use cartwheel::ring::layout::Phase;
use cartwheel::ring::quorum::QuorumKind;
use cartwheel_client::Error;
use cartwheel_simulation::{ClientResult, Cluster, Fault, RecordedBucket, Simulation, links, millis, secs};

/// The nodes of each zone; the owners of each key are two of one and one of the other.
const NORTH: [u64; 2] = [1, 3];
const SOUTH: [u64; 2] = [2, 4];

/// Clients of both zones write what those of the other read: writes need both zones, and reads need one.
pub fn each_quorum_under_partition(seed: u64) -> Simulation {
    two_zones(seed)
        .named("zones that are cut off")
        .client("north", |cluster| shop(cluster, QuorumKind::Each, [NORTH, SOUTH]))
        .client("south", |cluster| shop(cluster, QuorumKind::Each, [SOUTH, NORTH]))
}

/// All clients are in one zone, and need no other.
pub fn local_quorum_under_partition(seed: u64) -> Simulation {
    two_zones(seed)
        .named("zones that need no other")
        .client("alice", |cluster| shop(cluster, QuorumKind::Local, [NORTH, NORTH]))
        .client("bob", |cluster| shop(cluster, QuorumKind::Local, [NORTH, NORTH]))
}

fn two_zones(seed: u64) -> Simulation {
    let apart = links(&NORTH, &SOUTH);
    Simulation::from_seed(seed)
        .nodes(4)
        .zones(2)
        .configure(|config| config.gossip.round_ms = 100)
        .client("operator", |cluster| async move {
            let client = cluster.client().await;
            cluster.until(secs(2)).await;
            client.unrecorded().force_layout().await?;
            Ok(())
        })
        .at(secs(14), Fault::Cut(apart.clone()))
        .at(secs(17), Fault::Mend(apart))
}

/// Writes through the first nodes, and reads through the others.
async fn shop(cluster: Cluster, w: QuorumKind, [own, others]: [[u64; 2]; 2]) -> ClientResult {
    let here = carts(&cluster, w, own).await?;
    let there = carts(&cluster, w, others).await?;
    for cart in 0..80 {
        let key = format!("cart-{}", cart % 16);
        let read = here.get(&key).timeout(millis(300)).await;
        let context = read.map(|cart| cart.context).unwrap_or_default();
        let put = here.put(&key, "milk").context(context);
        if put.timeout(millis(300)).await.is_ok() {
            cluster.happened(if (secs(15)..secs(17)).contains(&cluster.now()) {
                "a write while the zones were apart"
            } else {
                "a write while the zones were together"
            });
        }
        let _ = there.get(&key).timeout(millis(300)).await;
        cluster.sleep(millis(50)).await;
    }
    Ok(())
}

/// The bucket, once all nodes count by zone.
async fn carts(cluster: &Cluster, w: QuorumKind, nodes: [u64; 2]) -> Result<RecordedBucket, Error> {
    let client = cluster.client_of(nodes, 0).await;
    loop {
        let view = client.unrecorded().cluster().await?.view;
        if view.epoch == 2 && view.phase == Phase::Stable {
            break;
        }
        cluster.sleep(millis(100)).await;
    }
    // The other nodes may be a round of gossip behind.
    cluster.until(secs(12)).await;
    let policy = Bucket { name: "carts".to_owned(), r: QuorumKind::Local, w, ..Bucket::default_bucket(3) };
    client.create_bucket(policy).await
}
