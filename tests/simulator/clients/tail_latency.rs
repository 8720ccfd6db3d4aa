//! The check that one node's gray failure neither fails nor delays the requests at the other nodes.
//!
//! The requests have n = 3 and majority quorums. Their clients know one node each, and neither retry nor hedge, so the
//! nodes alone must hide the fault. The load is an open loop, which covers the beginning and the end of the fault.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::Ping;
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use futures::future::{join, join_all};

use super::cluster::{ClientResult, Cluster};
use crate::dice::Dice;
use crate::faults::{Fault, GrayFault};
use crate::time::{millis, secs};

const LATENCY_MAX: Duration = millis(200);

/// The fault outlasts the idle timeout of links, and a connect after it.
const FAULT_LENGTH: Duration = millis(2_500);

/// The load begins this long before the fault, and ends this long after it.
const MARGIN: Duration = millis(500);

/// The time between two requests of one client.
const REQUEST_EVERY: Duration = millis(25);

const VALUES: &str = "tail-values";
const REGISTERS: &str = "tail-registers";
const HOT_KEY: &str = "hot";
const KEYS: u64 = 16;

#[derive(Clone, Copy, Debug)]
enum Request {
    Get(&'static str, u64),
    Put(&'static str, u64),
    /// An increment of the hot register.
    Increment,
}

/// Gives the proposer of a hot register a gray failure. Fails the run if a request at another member fails or takes over
/// 200 ms, or if an increment does not count exactly once.
///
/// The cluster needs at least three members, steps of at most 2 ms, and no other fault. The load begins `rest`
/// after the creation of its buckets: the registers must recover in that time, and all hold-downs must end.
pub async fn check_tail_latency(cluster: &Cluster, fault: GrayFault, rest: Duration) -> ClientResult {
    cluster.inject(cluster.now(), Fault::SteadyDisks);
    let operator = cluster.library_client(cluster.serving(), 4, None).await;
    create_bucket(cluster, &operator, VALUES, ConflictRule::Siblings).await?;
    create_bucket(cluster, &operator, REGISTERS, ConflictRule::Linearizable).await?;
    cluster.sleep(rest).await;
    let members = members_by_preference(&operator).await?;
    let (sick, peers) = (members[0], &members[1..]);
    let mut clients = Vec::new();
    for node in members.iter().copied() {
        let client = Cluster { has_hedging: false, ..cluster.clone() }.library_client(vec![node], 0, None).await;
        if client.ask(&Ping {}).await?.is_sick {
            cluster.fail(format!("node {node} is sick after {rest:?} without a fault"));
        }
        if node != sick {
            clients.push((node, client));
        }
    }
    let hedging = Cluster { has_hedging: true, ..cluster.clone() }.library_client(members.clone(), 4, None).await;
    let mut dice = Dice::new(cluster.seed, "tail latency");
    let begin = cluster.now() + MARGIN;
    let end = begin + FAULT_LENGTH;
    for (at, step) in fault.episode(sick, peers, begin..end, &mut dice) {
        cluster.inject(at, step);
    }
    let load = Load { cluster, misses: RefCell::default(), totals: RefCell::default(), unknown: Cell::new(0) };
    load.run(&clients, &hedging, end + MARGIN, &mut dice).await;
    let episode = format!("{fault:?} of node {sick} (peers {peers:?}) from {begin:?} to {end:?}");
    load.judge_latencies(&episode);
    let total = clients[0].1.bucket(REGISTERS).counter(HOT_KEY).get().await?;
    load.judge_increments(&episode, total);
    cluster.happened("timed requests beside a gray failure");
    Ok(())
}

/// Tries for some seconds, since a node may just have started.
async fn create_bucket(cluster: &Cluster, client: &Client, name: &str, conflict: ConflictRule) -> Result<(), Error> {
    // Operators may have changed the replication of the shared keyspace.
    let keyspace = Some(Keyspace::OWN);
    let policy = BucketPolicy { name: name.to_owned(), keyspace, conflict, ..BucketPolicy::default_bucket(3) };
    let until = cluster.now() + secs(10);
    while let Err(error) = client.create_bucket(policy.clone()).await {
        if cluster.now() >= until {
            return Err(error);
        }
        cluster.sleep(millis(200)).await;
    }
    Ok(())
}

/// The preference list of the hot register, and then the other members.
async fn members_by_preference(client: &Client) -> Result<Vec<u64>, Error> {
    let owners = client.bucket(REGISTERS).locate(HOT_KEY).await?.owners;
    let mut nodes = Vec::from_iter(owners.iter().map(|owner| owner.node.0));
    for member in client.ring().await?.members {
        if !nodes.contains(&member.node.0) {
            nodes.push(member.node.0);
        }
    }
    Ok(nodes)
}

struct Load<'a> {
    cluster: &'a Cluster,
    /// The latency and the description of each request that has failed or was late.
    misses: RefCell<Vec<(Duration, String)>>,
    /// The totals that the acknowledged increments have returned.
    totals: RefCell<Vec<i64>>,
    /// The number of increments of unknown outcome.
    unknown: Cell<i64>,
}

impl Load<'_> {
    async fn run(&self, clients: &[(u64, Client)], hedging: &Client, until: Duration, dice: &mut Dice) {
        let (mut timed, mut hedged) = (Vec::new(), Vec::new());
        let mut at = self.cluster.now();
        while at < until {
            for (node, client) in clients {
                let bucket = *dice.pick(&[VALUES, REGISTERS]);
                let request = match dice.below(5) {
                    0 | 1 => Request::Get(bucket, dice.below(KEYS)),
                    2 | 3 => Request::Put(bucket, dice.below(KEYS)),
                    _ => Request::Increment,
                };
                let start = at + millis(dice.below(REQUEST_EVERY.as_millis() as u64));
                timed.push(self.time(start, *node, client, request));
            }
            if dice.one_in(2) {
                hedged.push(self.increment_at_any_node(at, hedging));
            }
            at += REQUEST_EVERY;
        }
        join(join_all(timed), join_all(hedged)).await;
    }

    async fn time(&self, start: Duration, node: u64, client: &Client, request: Request) {
        self.cluster.until(start).await;
        let result = match request {
            Request::Get(bucket, key) => client.bucket(bucket).get(key.to_string()).await.map(drop),
            Request::Put(bucket, key) => client.bucket(bucket).put(key.to_string(), "value").await.map(drop),
            Request::Increment => self.increment(client).await,
        };
        let latency = self.cluster.now().saturating_sub(start);
        let outcome = result.as_ref().map_or_else(ToString::to_string, |_| "ok".to_owned());
        let description = format!("{request:?} at node {node} began at {start:?} and took {latency:?}: {outcome}");
        self.cluster.note(&description);
        if result.is_err() || latency > LATENCY_MAX {
            self.misses.borrow_mut().push((latency, description));
        }
    }

    /// This increment may go to the sick node, so it is counted and not timed.
    async fn increment_at_any_node(&self, start: Duration, client: &Client) {
        self.cluster.until(start).await;
        if let Err(error) = self.increment(client).await {
            self.cluster.note(&format!("a hedging client's increment began at {start:?} and failed: {error}"));
        }
    }

    async fn increment(&self, client: &Client) -> Result<(), Error> {
        let result = client.bucket(REGISTERS).counter(HOT_KEY).add(1).await;
        match &result {
            Ok(added) => self.totals.borrow_mut().push(added.total),
            Err(error) => self.unknown.set(self.unknown.get() + i64::from(error.outcome_is_unknown())),
        }
        result.map(drop)
    }

    fn judge_latencies(&self, episode: &str) {
        let misses = self.misses.borrow();
        if let (Some((_, first)), Some((_, slowest))) = (misses.first(), misses.iter().max()) {
            let count = misses.len();
            self.cluster.fail(format!(
                "under {episode}, {count} requests failed or took over {LATENCY_MAX:?}; \
                 the first: {first}; the slowest: {slowest}"
            ));
        }
    }

    fn judge_increments(&self, episode: &str, total: i64) {
        let totals = self.totals.borrow();
        let (acknowledged, unknown) = (totals.len() as i64, self.unknown.get());
        let distinct = BTreeSet::from_iter(totals.iter()).len();
        if distinct < totals.len() || !(acknowledged..=acknowledged + unknown).contains(&total) {
            self.cluster.fail(format!(
                "under {episode}, the register counts {total} after {acknowledged} acknowledged increments \
                 with {distinct} distinct totals, and {unknown} increments of unknown outcome"
            ));
        }
    }
}
