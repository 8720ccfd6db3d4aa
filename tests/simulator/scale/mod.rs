//! Counts what one node costs in a cluster of any size: `make scale`.
//!
//! The nodes are real, have the default settings, and run in simulated time, so the counts repeat. They run without
//! turmoil, since in its version 0.7 the time of a step grows with the cube of the number of hosts.

mod network;
mod node;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::PHI_DOWN;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::{JobChange, JobKind};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::{Layout, Phase, View, partitions_for};
use cartwheel::ring::{Ring, Target};
use cartwheel_actors::runtime::Clock;
use cartwheel_client::Client;
use futures::future::try_join_all;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep};

use crate::cluster::{Addresses, client_address, config};
use crate::dice::Dice;
use crate::time::{millis, secs};
use network::{CountingNetwork, Traffic};
use node::{Node, RunClock};

const ZONES: u64 = 3;
const KEYS_PER_NODE: u64 = 20;

/// The links on demand that the start and the load have opened are closed by then.
const UNTIL_IDLE: Duration = secs(70);
const IDLE: Duration = secs(60);

/// No step of a run takes longer unless something is broken.
const STEP_MAX: Duration = secs(1800);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// How the owners of the partitions are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// As in a new cluster, where a node has four co-owners.
    Founded,
    /// As in a cluster that has grown, where the claim has given each node as many co-owners as it can.
    Spread,
}

/// The counts of one cluster. Rates and amounts are means over the nodes.
#[derive(Clone, Debug)]
pub struct Costs {
    /// The bytes that an idle node sends to nodes in a second.
    pub idle_bytes: f64,
    /// The requests and replies that an idle node sends to nodes in a second.
    pub idle_messages: f64,
    /// The same by the name of the request.
    pub idle_messages_by_name: BTreeMap<&'static str, f64>,
    /// The connections of an idle node to and from nodes.
    pub idle_sockets: f64,
    /// The heap of an idle node, with its records.
    pub idle_heap_bytes: f64,
    /// The requests and replies between nodes for one put of a client that knows the ring.
    pub put_messages: f64,
    /// From the command until every node has saved a new layout.
    pub commit_known: Duration,
    /// From a kill until the node counts as down on every other node.
    pub failure_known: Duration,
    /// From the restart of a node until it has a write that it has missed, without hints; the mean over keys.
    pub repair: Duration,
    /// From a delete until no owner has the tombstone, while a node that is no holder of its slice is down; the median
    /// over keys.
    pub purge: Duration,
}

/// Runs a cluster of `nodes` nodes in three zones, with the partitions that `cluster init` chooses for them. `heap`
/// returns the bytes that the process has allocated, and `begin` gets the name of each step. Fails if a request fails, or
/// a step never ends.
pub fn measure(nodes: u64, owners: Owners, heap: fn() -> usize, begin: impl Fn(&str)) -> Outcome<Costs> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    LocalSet::new().block_on(&runtime, async {
        let heap_before = heap();
        begin("start");
        let mut run = Run::start(nodes, owners).await?;
        begin("commit");
        let commit_known = run.commit_zones().await?;
        begin("load");
        let (keys, put_messages) = run.load().await?;
        begin("idle");
        sleep(UNTIL_IDLE).await;
        let before = run.network.traffic();
        sleep(IDLE).await;
        let (idle, idle_heap) = (run.network.traffic(), heap() - heap_before);
        let per_node_and_second = |count: u64| count as f64 / nodes as f64 / IDLE.as_secs_f64();
        let by_name = messages_between(&before, &idle).map(|(name, count)| (name, per_node_and_second(count)));
        let idle_messages_by_name = BTreeMap::from_iter(by_name);
        begin("failure, repair and purge");
        let (failure_known, purge, repair) = run.fail_and_repair(&keys).await?;
        Ok(Costs {
            idle_bytes: per_node_and_second(idle.bytes - before.bytes),
            idle_messages: idle_messages_by_name.values().sum(),
            idle_messages_by_name,
            idle_sockets: idle.sockets as f64 / nodes as f64,
            idle_heap_bytes: idle_heap as f64 / nodes as f64,
            put_messages,
            commit_known,
            failure_known,
            repair,
            purge,
        })
    })
}

fn messages_between(before: &Traffic, after: &Traffic) -> impl Iterator<Item = (&'static str, u64)> {
    let since = after.messages.iter().map(|(name, count)| (*name, count - before.messages.get(name).unwrap_or(&0)));
    since.filter(|(_, count)| *count > 0)
}

struct Run {
    network: CountingNetwork,
    clock: RunClock,
    /// Node 1 first.
    nodes: Vec<Node>,
}

impl Run {
    async fn start(count: u64, owners: Owners) -> Outcome<Self> {
        let mut run = Self { network: CountingNetwork::default(), clock: RunClock(Instant::now()), nodes: Vec::new() };
        for id in 1..=count {
            let mut config = config(id, count)?;
            config.links.idle_timeout_ms = 5000;
            config.ring.partitions = partitions_for(count as u32);
            // The owners of a new cluster have consecutive ids, so the claim keeps them only if the zones take turns.
            let zone = if owners == Owners::Founded { id % ZONES } else { (id - 1) * ZONES / count };
            config.node.zone = format!("zone-{zone}");
            run.nodes.push(Node::new(config));
        }
        for node in &mut run.nodes {
            node.start(&run.network, run.clock);
            // Timers of nodes that have started together would fire together.
            sleep(secs(1) / count as u32).await;
        }
        until("all nodes know each other", millis(500), || {
            let knows_all = |node: &Node| {
                node.gossip().is_some_and(|gossip| gossip.list().iter().all(|own| own.published.is_some()))
            };
            run.nodes.iter().all(knows_all)
        })
        .await?;
        sleep(secs(10)).await;
        Ok(run)
    }

    async fn client(&self) -> Outcome<Client> {
        let entropy = Dice::new(self.clock.now().as_micros(), "client");
        let builder = Client::builder().connect(self.network.clone()).entropy(entropy).follow_layout();
        Ok(builder.endpoints([client_address(&Addresses::default(), 1)]).build().await?)
    }

    /// Commits the zones, and waits until the layout is stable. Returns when the last node knew of the commit.
    async fn commit_zones(&self) -> Outcome<Duration> {
        let have_reached = |phase| {
            (1..).zip(&self.nodes).all(|(id, node)| {
                let view = node
                    .gossip()
                    .and_then(|gossip| Some(gossip.list().get(NodeId(id))?.published.as_ref()?.profile.progress.view));
                view >= Some(View { epoch: 2, phase })
            })
        };
        let (client, began) = (self.client().await?, Instant::now());
        client.commit_layout().await?;
        until("all nodes know of the commit", millis(1), || have_reached(Phase::Announced)).await?;
        let known = began.elapsed();
        until("the layout is stable", millis(100), || have_reached(Phase::Stable)).await?;
        sleep(secs(15)).await;
        Ok(known)
    }

    fn ring(&self) -> Outcome<Ring> {
        let layout = Layout::new(self.nodes[0].stored_layout().ok_or("node 1 has no layout")?);
        Ok(Ring::new(Arc::new(layout), [Bucket::default_bucket(N_DEFAULT)]))
    }

    /// Puts the keys, ten a second for each node. Returns them, and the messages for one put.
    async fn load(&self) -> Outcome<(Vec<Target>, f64)> {
        let (ring, bucket) = (self.ring()?, self.client().await?.bucket("default"));
        let (count, before) = (self.nodes.len() as u64 * KEYS_PER_NODE, self.network.traffic());
        let puts = (0..count).map(async |number| -> Outcome<Target> {
            sleep(millis(100 * KEYS_PER_NODE * number / count)).await;
            let key = Bytes::from(format!("key-{number}"));
            bucket.put(key.clone(), vec![7; 100]).await?;
            Ok(ring.locate("default", &key)?)
        });
        let keys = try_join_all(puts).await?;
        sleep(millis(100)).await;
        let after = self.network.traffic();
        let of_puts =
            messages_between(&before, &after).filter(|(name, _)| name.starts_with("Replica") || *name == "Forward");
        Ok((keys, of_puts.map(|(_, count)| count).sum::<u64>() as f64 / count as f64))
    }

    /// Kills one node permanently, and deletes keys. Before tombstone GC, a second node misses some writes. Returns
    /// the times until the failure is known, until a tombstone is purged, and until a missed write is repaired.
    async fn fail_and_repair(&mut self, keys: &[Target]) -> Outcome<(Duration, Duration, Duration)> {
        let (dead, stale) = (self.nodes.len() / 2, self.nodes.len() - 1);
        let [dead_id, stale_id] = [dead, stale].map(|index| NodeId(index as u64 + 1));
        let (client, killed) = (self.client().await?, Instant::now());
        client.change_jobs(JobKind::Hints, JobChange::Pause).await?;
        self.nodes[dead].kill().await;
        let is_spared = |key: &&Target| ![dead_id, stale_id].iter().any(|node| key.placement.nodes.contains(node));
        let deleted = Vec::from_iter(keys.iter().filter(is_spared).step_by(5));
        let bucket = client.bucket("default");
        try_join_all(deleted.iter().map(|key| bucket.delete(key.key.clone()).into_future())).await?;
        until("all nodes know of the failure", millis(100), || {
            self.nodes.iter().filter_map(Node::gossip).all(|gossip| gossip.phi(dead_id, self.clock.now()) >= PHI_DOWN)
        })
        .await?;
        let failure_known = killed.elapsed();

        self.nodes[stale].kill().await;
        let missed = Vec::from_iter(keys.iter().filter(|key| key.owners().contains(&stale_id)));
        let before = Vec::from_iter(missed.iter().map(|key| self.nodes[stale].disk.found(&key.stored)));
        try_join_all(missed.iter().map(|key| bucket.put(key.key.clone(), "again").into_future())).await?;
        drop((client, bucket));
        // A node that returned at once would get the writes that are still on their way.
        sleep(secs(10)).await;
        self.nodes[stale].start(&self.network, self.clock);
        let repaired = times_until(missed.len(), Instant::now(), |key| {
            self.nodes[stale].disk.found(&missed[key].stored) != before[key]
        });
        let is_purged = |key: usize| {
            let mut owners = deleted[key].owners().iter();
            owners.all(|owner| self.nodes[owner.0 as usize - 1].disk.found(&deleted[key].stored).is_none())
        };
        let (repaired, purged) = futures::try_join!(repaired, times_until(deleted.len(), killed, is_purged))?;
        Ok((failure_known, purged[purged.len() / 2], repaired.iter().sum::<Duration>() / repaired.len() as u32))
    }
}

async fn until(what: &str, interval: Duration, mut is_done: impl FnMut() -> bool) -> Outcome<()> {
    let began = Instant::now();
    while !is_done() {
        if began.elapsed() > STEP_MAX {
            return Err(format!("not within {STEP_MAX:?}: {what}").into());
        }
        sleep(interval).await;
    }
    Ok(())
}

/// Waits until each of `count` items is done. Returns their times since `began`, the shortest first.
async fn times_until(count: usize, began: Instant, is_done: impl Fn(usize) -> bool) -> Outcome<Vec<Duration>> {
    let (mut pending, mut times) = (Vec::from_iter(0..count), Vec::new());
    until("all keys are repaired or purged", secs(1), || {
        times.extend(pending.extract_if(.., |item| is_done(*item)).map(|_| began.elapsed()));
        pending.is_empty()
    })
    .await?;
    if times.is_empty() { Err("too few nodes: no key is left to measure".into()) } else { Ok(times) }
}
