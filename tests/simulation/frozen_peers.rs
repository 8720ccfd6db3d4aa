//! Nodes that are frozen, or whose disk stalls, while their links are up: the network takes what is
//! sent to them, and only what they answer shows that they live.

use cartwheel::bucket::Bucket;
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, RecordedClient, Simulation, millis, secs};

const KEYS: u64 = 12;

/// When node 3 stands still. The links are to be down after a second without a byte.
const FROZEN_SECS: u64 = 3;

/// What a page costs beside the hedge for node 3: four partitions over links of up to 10 ms.
const PAGE_MS_MAX: u64 = 300;

fn with_frozen_node(nodes: u64, seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .nodes(nodes)
        .configure(|config| config.ring.partitions = 4)
        .at(secs(FROZEN_SECS), Fault::Machine(3, MachineFault::Pause))
        .at(secs(20), Fault::Machine(3, MachineFault::RunAgain))
}

/// Clients of node 1 that send nothing again.
async fn client(cluster: &Cluster) -> RecordedClient {
    cluster.client_of([1], 0).await
}

#[test]
fn an_export_completes_while_a_node_is_frozen() {
    for (nodes, seed) in [(3, 1), (5, 2)] {
        let export = with_frozen_node(nodes, seed).named("export beside a frozen node").client("alice", export);
        export.run().assert_clean();
    }
}

async fn export(cluster: Cluster) -> ClientResult {
    let carts = client(&cluster).await.bucket();
    for key in 0..KEYS {
        carts.put(format!("cart-{key}"), "milk").await?;
    }
    cluster.until(secs(FROZEN_SECS) + millis(10)).await;
    let began = cluster.now();
    let page = carts.list().page().await?;
    let took = cluster.now() - began;
    let whole = page.next.is_none() && page.incomplete.is_empty();
    if !whole || page.keys.len() as u64 != KEYS || took > millis(PAGE_MS_MAX) {
        cluster.fail(format!("{page:?} after {took:?}"));
    }
    for key in page.keys {
        carts.get(String::from_utf8(key.to_vec())?).await?;
    }
    Ok(())
}

#[test]
fn a_bucket_is_created_while_a_member_is_frozen() {
    with_frozen_node(3, 5)
        .named("bucket beside a frozen node")
        // Nothing but the time of the request ends the wait for the node.
        .configure(|config| config.links.idle_timeout_ms = 60_000)
        .client("alice", |cluster| async move {
            cluster.until(secs(FROZEN_SECS) + millis(10)).await;
            let carts = Bucket { name: "carts".to_owned(), ..Bucket::default_bucket(3) };
            client(&cluster).await.create_bucket(carts).await?;
            Ok(())
        })
        .run()
        .assert_clean();
}

#[test]
fn a_link_to_a_frozen_node_is_down_though_requests_are_sent_to_it() {
    with_frozen_node(3, 3)
        .named("traffic to a frozen node")
        .client("alice", |cluster| async move {
            put_until(&cluster, secs(FROZEN_SECS) + millis(1_500)).await?;
            match links_up(&cluster).await? {
                0 => Ok(()),
                up => Err(format!("{up} links to a frozen node are up").into()),
            }
        })
        .run()
        .assert_clean();
}

#[test]
fn a_link_to_a_node_whose_disk_stalls_stays_up() {
    Simulation::from_seed(4)
        .named("traffic to a stalled disk")
        .at(secs(3), Fault::Stick(vec![3]))
        .at(secs(8), Fault::Unstick(vec![3]))
        .client("alice", |cluster| async move {
            for second in 4..8 {
                put_until(&cluster, secs(second)).await?;
                if links_up(&cluster).await? != 2 {
                    return Err(format!("a link is down after {second} s").into());
                }
            }
            Ok(())
        })
        .run()
        .assert_clean();
}

/// Puts go to every owner, and two of them are enough. Each key has a shard, and so a link.
async fn put_until(cluster: &Cluster, end: std::time::Duration) -> ClientResult {
    let carts = client(cluster).await.bucket();
    while cluster.now() < end {
        let key = format!("cart-{}", cluster.now().as_micros());
        carts.put(key, "milk").await?;
    }
    Ok(())
}

/// How many links node 1 has to node 3, one a shard.
async fn links_up(cluster: &Cluster) -> Result<u16, Box<dyn std::error::Error>> {
    let status = client(cluster).await.unrecorded().status().await?;
    let peer = status.peers.iter().find(|peer| peer.node.0 == 3);
    Ok(peer.ok_or("node 3 is no peer")?.links_up)
}
