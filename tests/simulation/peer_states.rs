//! What nodes make of peers that are frozen, flap or are slow, and of their own pauses.

use std::time::Duration;

use cartwheel::gossip::failure::PeerState;
use cartwheel::message::client::{PeerStatus, StatusDescription};
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, Simulation, links, millis, secs};

/// When something goes wrong with node 3.
const WRONG_SECS: u64 = 5;

/// What a request may take while nothing of it waits for node 3: links of up to 10 ms, and a hedge.
const REQUEST_MAX: Duration = millis(250);

async fn status(cluster: &Cluster, node: u64) -> Result<StatusDescription, cartwheel_client::Error> {
    let client = cluster.client_of([node], 4).await;
    client.unrecorded().status().await
}

/// A peer as a node sees it.
async fn seen(cluster: &Cluster, node: u64, peer: u64) -> Result<PeerStatus, Box<dyn std::error::Error>> {
    let found = status(cluster, node).await?.peers.into_iter().into_iter().find(|status| status.node.0 == peer);
    Ok(found.ok_or("it is no peer")?)
}

/// Fails the run if a node does not see a peer in this state, after so many outages.
async fn expect(
    cluster: &Cluster,
    (node, peer): (u64, u64),
    state: PeerState,
    outages: std::ops::RangeInclusive<u32>,
) -> ClientResult {
    let seen = seen(cluster, node, peer).await?;
    if seen.state != state || !outages.contains(&seen.outages) {
        let now = cluster.now();
        cluster.fail(format!("after {now:?} node {node} sees {seen:?}"));
    }
    Ok(())
}

/// Reads and writes carts through two nodes. Returns the longest time that a request took.
async fn shop(cluster: &Cluster, until: Duration) -> Result<Duration, Box<dyn std::error::Error>> {
    let carts = cluster.client_of([1, 2], 0).await.bucket();
    let mut longest = Duration::ZERO;
    for number in 0.. {
        let began = cluster.now();
        if began >= until {
            break;
        }
        let key = format!("cart-{}", number % 20);
        let cart = carts.get(&key).await?;
        longest = longest.max(cluster.now() - began);
        let began = cluster.now();
        carts.put(&key, "milk").context(cart.context).await?;
        longest = longest.max(cluster.now() - began);
        cluster.sleep(millis(20)).await;
    }
    Ok(longest)
}

async fn shop_fast(cluster: &Cluster, until: Duration) -> ClientResult {
    let longest = shop(cluster, until).await?;
    if longest > REQUEST_MAX {
        let now = cluster.now();
        cluster.fail(format!("a request took {longest:?} before {now:?}"));
    }
    Ok(())
}

/// Node 3 is frozen with requests in flight, in both directions. It is down once, and so is nobody else;
/// nothing waits for it, neither then nor when it runs again; and it gets what it has missed.
#[test]
fn a_frozen_node_is_marked_down_once_and_marks_no_peer_down() {
    let thaws = WRONG_SECS + 60;
    Simulation::from_seed(1)
        .named("a minute of frost")
        // turmoil panics where more than 64 connections wait to be accepted.
        .configure(|config| config.links.connect_timeout_ms = 3_000)
        .client("alice", move |cluster| async move {
            shop(&cluster, secs(WRONG_SECS + 2)).await?;
            shop_fast(&cluster, secs(thaws - 1)).await?;
            for node in [1, 2] {
                expect(&cluster, (node, 3), PeerState::Down, 1..=1).await?;
                let in_flight = seen(&cluster, node, 3).await?.in_flight;
                if in_flight > 0 {
                    cluster.fail(format!("{in_flight} requests wait for a frozen node"));
                }
            }
            shop_fast(&cluster, secs(thaws + 10)).await?;
            for (node, peer, outages) in [(1, 3, 1), (2, 3, 1), (3, 1, 0), (3, 2, 0)] {
                expect(&cluster, (node, peer), PeerState::Up, outages..=outages).await?;
            }
            for node in 1..=3 {
                let shards = status(&cluster, node).await?.shards;
                if shards.iter().any(|shard| shard.overloaded > 0) {
                    cluster.fail(format!("node {node} was overloaded"));
                }
            }
            Ok(())
        })
        .client("bob", |cluster| async move {
            let carts = cluster.client_of([3], 0).await.bucket();
            while cluster.now() < secs(WRONG_SECS) {
                // The last one may time out.
                let _ = carts.put("his cart", "eggs").await;
            }
            Ok(())
        })
        .at(secs(WRONG_SECS), Fault::Machine(3, MachineFault::Pause))
        .at(secs(thaws), Fault::Machine(3, MachineFault::RunAgain))
        .converges_within(secs(8))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

#[test]
fn a_flapping_peer_gets_writes_and_is_marked_up_once_its_link_is_stable() {
    let mut simulation = Simulation::from_seed(2)
        .named("a link that flaps")
        .client("alice", |cluster| async move {
            shop(&cluster, secs(WRONG_SECS + 13)).await?;
            expect(&cluster, (1, 3), PeerState::Slow, 4..=7).await?;
            shop_fast(&cluster, secs(WRONG_SECS + 50)).await?;
            expect(&cluster, (1, 3), PeerState::Up, 4..=7).await
        })
        .converges_within(secs(8));
    for flap in 0..6 {
        let time = secs(WRONG_SECS + 2 * flap);
        simulation = simulation.at(time, Fault::Break(links(&[3], &[1])));
    }
    simulation.run().assert_clean();
}

#[test]
fn a_slow_peer_is_demoted_and_comes_back() {
    let slow = || (links(&[3], &[1, 2]), millis(200));
    Simulation::from_seed(3)
        .named("a slow peer")
        .client("alice", |cluster| async move {
            shop(&cluster, secs(WRONG_SECS)).await?;
            expect(&cluster, (1, 3), PeerState::Up, 0..=0).await?;
            shop(&cluster, secs(WRONG_SECS + 15)).await?;
            expect(&cluster, (1, 3), PeerState::Slow, 0..=0).await?;
            shop(&cluster, secs(WRONG_SECS + 45)).await?;
            expect(&cluster, (1, 3), PeerState::Up, 0..=0).await
        })
        .at(secs(WRONG_SECS), Fault::SlowLinks(slow().0, slow().1))
        .at(secs(WRONG_SECS + 15), Fault::SpeedUpLinks(slow().0, slow().1))
        .run()
        .assert_clean();
}
