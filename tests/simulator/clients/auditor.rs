//! The last look, once all is healed: every key, from all its owners, through every node, and a
//! listing of every bucket.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::message::client::ShardStatus;
use cartwheel_client::{Error, Page, QuorumKind};
use futures::future::join_all;
use futures::stream::TryStreamExt;

use super::bucket_sizes::compare_sizes;
use super::cluster::{ClientResult, Cluster};
use super::copies::compare_copies;
use super::dynamodb::audit_tables;
use super::final_reads::final_reads;
use super::histories::audit_histories;
use super::recorded::{Purpose, RecordedClient, names};
use crate::history::BucketKey;

/// How often the auditor tries to read a key from all its owners before it says that it can't.
const ATTEMPTS: u32 = 20;

/// The time between two such attempts.
const ATTEMPT_EVERY: Duration = Duration::from_millis(100);

/// The time in which every shard has reported its figures again.
const REPORTING: Duration = Duration::from_millis(100);

/// How often the auditor looks at a busy shard before it says that work lingers.
const LOOKS: u32 = 6;

/// The time in which late repairs arrive.
const SETTLING: Duration = Duration::from_secs(1);

/// The longest that one of the auditor's reads may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// The name of the host that looks at everything.
pub const AUDITOR: &str = "auditor";

/// Looks at everything.
pub struct Auditor {
    pub cluster: Cluster,
}

impl Auditor {
    /// Heals every key by reading it, then looks at it through every node.
    pub async fn look(self) -> ClientResult {
        self.cluster.progress.settled().await;
        super::copying::end_leases(&self.cluster).await;
        compare_copies(&self.cluster).await;
        audit_histories(&self.cluster).await;
        let nodes = self.cluster.serving();
        let healer = self.cluster.observer(nodes.clone()).await;
        for key in self.keys() {
            self.heal(&healer, &key).await;
        }
        self.cluster.sleep(SETTLING).await;
        self.cluster.progress.all_is_read();
        audit_tables(&self.cluster).await;
        for node in nodes.iter().copied() {
            let name = format!("auditor of node {node}");
            let client = self.cluster.named(&name).observer([node]).await;
            for key in self.keys() {
                self.see(&client, &name, &key).await;
            }
            final_reads(&self.cluster.named(&name), node).await;
            self.nothing_lingers(&client, node).await;
        }
        compare_sizes(&self.cluster, nodes[0]).await;
        let nodes = nodes.iter().cycle().skip(1);
        join_all(nodes.zip(self.buckets()).map(|(node, bucket)| self.list(*node, bucket))).await;
        Ok(())
    }

    fn keys(&self) -> BTreeSet<BucketKey> {
        self.cluster.history.borrow().keys.clone()
    }

    /// The buckets whose listings are known to be what their reads are: an extension that writes may
    /// do so in between.
    fn buckets(&self) -> Vec<String> {
        let history = self.cluster.history.borrow();
        match history.extensions_write_after {
            Some(_) => Vec::new(),
            None => history.buckets.keys().cloned().collect(),
        }
    }

    /// A listing shows what is there, and nothing else.
    async fn list(&self, node: u64, bucket: String) {
        let name = format!("auditor of the keys of {bucket}");
        let client = self.cluster.named(&name).observer([node]).await;
        let Some(listed) = client.known(&bucket, Purpose::Audit) else {
            return;
        };
        let pages: Result<Vec<Page>, _> = listed.list().timeout(PATIENCE).pages().try_collect().await;
        let pages = match pages {
            Ok(pages) => pages,
            Err(error) => return self.fail(format!("node {node} can't list {bucket}: {error}")),
        };
        let incomplete: Vec<u16> = pages.iter().flat_map(|page| page.incomplete.clone()).collect();
        if !incomplete.is_empty() {
            let lists = format!("node {node} lists {bucket}");
            self.fail(format!("{lists} without an answer of {incomplete:?}"));
        }
        let keys = pages.iter().flat_map(|page| &page.keys);
        let keys: BTreeSet<String> = keys.map(|key| String::from_utf8_lossy(key).into_owned()).collect();
        let there = self.there(&bucket);
        if keys != there {
            self.fail(format!("node {node} lists {keys:?} of {bucket}, not {there:?}"));
        }
    }

    /// The keys of a bucket of which a value was found.
    fn there(&self, bucket: &str) -> BTreeSet<String> {
        let history = self.cluster.history.borrow();
        let found = history.last.iter().filter(|(key, values)| *key.bucket == *bucket && !values.is_empty());
        found.map(|(key, _)| key.key.to_string()).collect()
    }

    fn fail(&self, why: String) {
        self.cluster.trace.fail(why);
    }

    async fn heal(&self, client: &RecordedClient, key: &BucketKey) {
        for _ in 0..ATTEMPTS {
            if self.read(client, key).await.is_some() {
                return;
            }
            self.cluster.sleep(ATTEMPT_EVERY).await;
        }
        self.fail(format!("{key} can't be read from all its owners"));
    }

    async fn see(&self, client: &RecordedClient, reader: &str, key: &BucketKey) {
        let Some(values) = self.read(client, key).await else {
            return self.fail(format!("{reader} can't read {key}"));
        };
        let last = &mut self.cluster.history.borrow_mut().last;
        let first = last.entry(key.clone()).or_insert_with(|| values.clone());
        if *first != values {
            self.fail(format!("{reader} finds {values:?} at {key}, not {first:?}"));
        }
    }

    /// The names of what a key holds, asked of all its owners.
    async fn read(&self, client: &RecordedClient, key: &BucketKey) -> Option<BTreeSet<String>> {
        let object = of_all_owners(client, key, Purpose::Audit)?.await.ok()?;
        Some(BTreeSet::from_iter(names(&object)))
    }

    /// Counts what a node has done since it has started.
    fn count(&self, what: &'static str, times: u64) {
        let happened = &mut self.cluster.history.borrow_mut().happened;
        if times > 0 {
            *happened.entry(what).or_default() += times;
        }
    }

    /// The status of each shard at the first look that finds the shard at rest, or else at the last look.
    ///
    /// A status is one instant, at which background work may be in flight. An operation that has leaked, or a record that
    /// is stuck, shows in every look.
    async fn shards_at_rest(&self, client: &RecordedClient) -> Result<Vec<ShardStatus>, Error> {
        let mut shards = client.unrecorded().status().await?.shards;
        for _ in 1..LOOKS {
            if shards.iter().all(is_at_rest) {
                break;
            }
            self.cluster.sleep(REPORTING).await;
            for (shard, later) in shards.iter_mut().zip(client.unrecorded().status().await?.shards) {
                if !is_at_rest(shard) {
                    *shard = later;
                }
            }
        }
        Ok(shards)
    }

    /// Nobody waits for anything any more, so nothing may be under way.
    async fn nothing_lingers(&self, client: &RecordedClient, node: u64) {
        self.cluster.sleep(REPORTING).await;
        if let Ok(counters) = client.unrecorded().counters().await {
            let purged = counters.replicas.purged;
            self.count("a tombstone that was purged", purged);
            let settled = counters.replicas.pruned;
            self.count("a record that lost old counters", settled);
            self.count("a transaction that began again", counters.transactions.restarts);
            self.count("an abandoned transaction", counters.transactions.abandoned);
            self.count("a proposer that was preempted", counters.coordinators.consensus.preemptions);
            self.count("a linearizable read that had to write", counters.coordinators.consensus.rewrites);
        }
        match self.shards_at_rest(client).await {
            Ok(shards) => {
                for shard in shards {
                    self.count("a hint that was delivered", shard.handed_off);
                    if !is_at_rest(&shard) {
                        let (operations, unwritten) = (shard.operations, shard.unwritten);
                        self.fail(format!(
                            "node {node} shard {}: {operations} operations and {unwritten} records linger",
                            shard.shard
                        ));
                    }
                }
            }
            Err(error) => self.fail(format!("node {node} has no status: {error}")),
        }
    }
}

fn is_at_rest(shard: &ShardStatus) -> bool {
    shard.operations == 0 && shard.unwritten == 0
}

fn of_all_owners(client: &RecordedClient, key: &BucketKey, purpose: Purpose) -> Option<cartwheel_client::Get> {
    let get = client.known(&key.bucket, purpose)?.get(&*key.key);
    Some(get.r(QuorumKind::All).strict().timeout(PATIENCE))
}

/// Reads every key from all its owners again and again, so that what was damaged is healed.
pub async fn heal_always(auditor: Auditor) -> ClientResult {
    let nodes = auditor.cluster.nodes;
    let healer = auditor.cluster.observer(1..=nodes).await;
    while !auditor.cluster.progress.is_audit_due() {
        for key in auditor.keys() {
            if let Some(get) = of_all_owners(&healer, &key, Purpose::Healing) {
                // Whether it could be read is not its concern.
                let _ = get.await;
            }
        }
        auditor.cluster.sleep(ATTEMPT_EVERY).await;
    }
    Ok(())
}
