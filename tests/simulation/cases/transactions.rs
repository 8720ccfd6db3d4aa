//! The executions of the model of transactions (`tests/properties/transactions/`), on real nodes.
//!
//! A client plays the coordinator, so that it can stall at any step, and send a late copy of any step. No node knows
//! its attempts, so a node aborts them as soon as a request meets one of their intents.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::messages::transaction::{AddressedStep, AttemptId, KeyAddress, RecordStep, Step, StepReply};
use cartwheel::coordination::transaction::{Committed, Compared, KeyStep, Plan, SnapshotRead, Transaction};
use cartwheel::key::BucketId;
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{
    HistoryClose, ItemAction, ItemCondition, Operation, Put, QuorumOptions, RequestError, TransactItem,
};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel::message::{decode_value, encode};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Principal;
use cartwheel::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Phase};
use cartwheel::time::Moment;
use cartwheel::version::{ConflictRule, RequestId};
use cartwheel_client::{Client, Error};
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, Simulation, links, millis, secs};
use futures::future::join_all;

const BANK: &str = "bank";

struct Stage {
    cluster: Cluster,
    client: Client,
    ring: Ring,
    records: BucketId,
}

fn bank(replicas: u8) -> Bucket {
    Bucket { name: BANK.to_owned(), conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(replicas) }
}

fn add(key: &str) -> TransactItem {
    let action = ItemAction::Increment { delta: 1, bound: None };
    TransactItem { bucket: BANK.to_owned(), key: Bytes::from(key.to_owned()), condition: None, action, expiry: None }
}

fn check_absent(key: &str) -> TransactItem {
    TransactItem { condition: Some(ItemCondition::Version(0)), action: ItemAction::Check, ..add(key) }
}

impl Stage {
    async fn new(cluster: Cluster, replicas: u8) -> Result<Self, Error> {
        Self::with_policy(cluster, bank(replicas)).await
    }

    async fn with_policy(cluster: Cluster, policy: Bucket) -> Result<Self, Error> {
        let (client, replicas) = (cluster.client().await.unrecorded().clone(), policy.n);
        cluster.until(secs(3)).await;
        let bank = client.create_bucket(policy).await?;
        let records = client.create_bucket(Bucket::of_transactions(Keyspace(replicas))).await?;
        cluster.sleep(secs(1)).await;
        // Plans use only the buckets of this ring.
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let epoch = Epoch::founded(vec![member], replicas, PROTOCOL_VERSIONS.max);
        let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
        let ring = Ring::new(Arc::new(layout), [bank, records.clone()]);
        Ok(Self { cluster, client, ring, records: records.id })
    }

    fn plan(&self, items: Vec<TransactItem>) -> Plan {
        Plan::new(&self.ring, items).unwrap_or_else(|error| panic!("{error}"))
    }

    fn transaction(&self, items: Vec<TransactItem>) -> Transaction {
        let request = self.client.new_request_id();
        let record = KeyAddress { bucket: self.records, key: Plan::record_key(&Principal::Anonymous, request) };
        let attempt = AttemptId { coordinator: NodeId(1), number: u128::from_be_bytes(request.0) as u64 };
        Transaction::new(self.plan(items), record, attempt)
    }

    async fn send(&self, steps: &[KeyStep]) -> Result<Vec<StepReply>, Error> {
        let mut replies = Vec::new();
        for (key, step) in steps {
            let put = Put {
                bucket: self.ring.bucket_of(key.bucket).map(|bucket| bucket.name.clone()).unwrap_or_default(),
                key: key.key.clone(),
                operation: Operation::TransactionStep(encode(&AddressedStep {
                    bucket: key.bucket,
                    step: step.clone(),
                })),
                request: RequestId::new(0),
                options: QuorumOptions::default(),
                issued: None,
                expiry: None,
            };
            let reply = self.client.ask(&put).await?.replies.unwrap_or_default();
            replies.push(decode_value(&reply).unwrap_or_else(|error| panic!("{error}")));
        }
        Ok(replies)
    }

    /// Sends the next steps. Returns them, and the reply for the client if there is one.
    async fn advance(
        &self,
        own: &mut Transaction,
    ) -> Result<(Vec<KeyStep>, Option<Result<Committed, RequestError>>), Error> {
        let steps = own.steps();
        let reply = own.advance(self.send(&steps).await?.into_iter().map(Ok).collect());
        Ok((steps, reply))
    }

    /// Takes a transaction up to its commit, and returns its steps so far.
    async fn prepared(&self, items: Vec<TransactItem>) -> Result<(Transaction, Vec<KeyStep>), Error> {
        let mut own = self.transaction(items);
        let (mut steps, _) = self.advance(&mut own).await?;
        steps.extend(self.advance(&mut own).await?.0);
        Ok((own, steps))
    }

    async fn commits(&self, own: &mut Transaction) -> Result<bool, Error> {
        Ok(matches!(self.advance(own).await?.1, Some(Ok(_))))
    }

    async fn total(&self, key: &str) -> Result<i64, Error> {
        self.client.bucket(BANK).counter(key).get().await
    }

    async fn expect(&self, what: &str, totals: &[(&str, i64)]) -> Result<(), Error> {
        for (key, expected) in totals {
            let total = self.total(key).await?;
            if total != *expected {
                self.cluster.fail(format!("{what}: {key} is {total}, not {expected}"));
            }
        }
        Ok(())
    }

    /// A get aborts the transaction after each of its steps in turn.
    async fn aborts(&self) -> ClientResult {
        for steps in 1..3 {
            let (a, b) = (format!("abort-{steps}-a"), format!("abort-{steps}-b"));
            let mut own = self.transaction(vec![add(&a), add(&b)]);
            let mut sent = Vec::new();
            for _ in 0..steps {
                sent.extend(self.advance(&mut own).await?.0);
            }
            self.total(&a).await?;
            sent.retain(|(_, step)| matches!(step, Step::Record(..)));
            self.send(&sent).await?;
            let mut is_committed = false;
            for _ in steps..3 {
                is_committed = self.commits(&mut own).await?;
            }
            let total = i64::from(is_committed);
            self.expect("an abort, and a late copy of Begin", &[(&a, total), (&b, total)]).await?;
        }
        Ok(())
    }

    async fn late_prepare(&self) -> ClientResult {
        let (mut own, mut steps) = self.prepared(vec![add("late-a"), add("late-b")]).await?;
        assert!(self.commits(&mut own).await?);
        self.send(&own.into_resolution().ok_or("nothing to resolve")?.steps()[..1]).await?;
        steps.retain(|(key, _)| key.key == "late-a");
        self.send(&steps).await?;
        Ok(self.expect("a late copy of a prepare", &[("late-a", 1), ("late-b", 1)]).await?)
    }

    /// A key lock that no coordinator holds meets a committed intent, and then holds up neither a get nor a write.
    async fn key_lock(&self) -> ClientResult {
        let (mut own, _) = self.prepared(vec![add("reserved")]).await?;
        assert!(self.commits(&mut own).await?);
        let mut rival = self.transaction(vec![add("reserved")]);
        self.advance(&mut rival).await?;
        let Some((key, Step::Prepare(prepare))) = rival.steps().pop() else {
            return Ok(());
        };
        self.send(&[(key, Step::Reserve(prepare.owner))]).await?;
        self.expect("a reservation", &[("reserved", 1)]).await?;
        self.client.bucket(BANK).counter("reserved").add(1).await?;
        Ok(self.expect("an abandoned reservation", &[("reserved", 2)]).await?)
    }

    /// A transaction meets three rivals in turn, and so locks its keys. Its releases come again after its prepares.
    async fn locks_after_conflicts(&self) -> ClientResult {
        let keys = ["wide-a", "wide-b", "wide-c", "wide-d", "wide-e"];
        let (mut own, mut releases) = (self.transaction(keys.map(add).into()), Vec::new());
        let mut rivals = vec!["wide-c", "wide-c", "wide-a"];
        loop {
            let steps = own.steps();
            match steps.last().map(|(_, step)| step) {
                Some(Step::Record(_, RecordStep::Decide { .. })) | None => break,
                Some(Step::Prepare(_) | Step::TryReserve(_)) if steps.len() > 1 && !rivals.is_empty() => {
                    self.prepared(Vec::from_iter(rivals.pop().map(add))).await?;
                }
                // The wait for the third rival.
                Some(Step::Reserve(_)) if rivals.is_empty() => {
                    releases = steps[..steps.len() - 1].to_vec();
                    self.send(&releases).await?;
                    let mut higher = self.transaction(vec![add("wide-e"), add("wide-f")]);
                    self.advance(&mut higher).await?;
                    if self.send(&higher.steps()).await?[0] == StepReply::Conflict {
                        self.cluster.fail("a transaction waits for a key while it has locked a higher one");
                    }
                    self.total("wide-e").await?;
                }
                _ => {}
            }
            self.advance(&mut own).await?;
        }
        self.send(&releases).await?;
        if own.lock_attempt().is_none() || !self.commits(&mut own).await? {
            self.cluster.fail("a transaction with three conflicts has not committed under key locks");
        }
        Ok(self.expect("a late release of key locks", &keys.map(|key| (key, 1))).await?)
    }

    async fn write_skew(&self) -> ClientResult {
        let (mut one, _) = self.prepared(vec![check_absent("skew-a"), add("skew-b")]).await?;
        let mut other = self.transaction(vec![add("skew-a"), check_absent("skew-c")]);
        self.advance(&mut other).await?;
        if self.send(&other.steps()).await?[0] != StepReply::Conflict && self.commits(&mut one).await? {
            self.cluster.fail("a key was prepared for a write while a transaction had checked it");
        }
        Ok(())
    }

    /// The commit is acknowledged, and its coordinator stalls. Others prepare, discard, write and read meanwhile.
    async fn unresolved_commit(&self) -> ClientResult {
        let keys = ["open-a", "open-b", "open-c"];
        for key in keys {
            let (mut own, _) = self.prepared(vec![add(key), add(&format!("{key}-2"))]).await?;
            assert!(self.commits(&mut own).await?);
            let total = match key {
                "open-a" => {
                    let (mut rival, _) = self.prepared(vec![add(key), add("open-rival")]).await?;
                    let discard = Step::Resolve { attempt: rival.attempt(), committed: None, timestamp_ms: None };
                    let address = self.plan(vec![add(key)]).items[0].address();
                    self.send(&[(address, discard)]).await?;
                    1 + i64::from(self.commits(&mut rival).await?)
                }
                "open-b" => self.client.bucket(BANK).counter(key).add(1).await?.total.max(2),
                _ => {
                    // The resolution of the second key is lost.
                    let mut steps = own.into_resolution().ok_or("nothing to resolve")?.steps();
                    steps.remove(1);
                    self.send(&steps).await?;
                    1
                }
            };
            self.expect("an unresolved commit", &[(&format!("{key}-2"), 1), (key, total)]).await?;
        }
        Ok(())
    }

    async fn retries(&self) -> ClientResult {
        let (bank, client) = (self.client.bucket(BANK), &self.client);
        let (id, failing_id) = (client.new_request_id(), client.new_request_id());
        let failing =
            client.transact([bank.item("retry-a").if_exists(), bank.item("retry-b").add(1)]).request_id(failing_id);
        for _ in 0..2 {
            if failing.clone().await.is_ok() {
                self.cluster.fail("the retry of a failed transaction has committed");
            }
            client.transact([bank.item("retry-a").add(1)]).request_id(id).await?;
            self.cluster.sleep(secs(1)).await;
        }
        let reused = client.transact([bank.item("retry-c").add(1)]).request_id(id).await;
        if reused.as_ref().err().and_then(Error::refusal) != Some(&RequestError::RequestIdReused) {
            self.cluster.fail(format!("a reused request id has got {reused:?}"));
        }
        Ok(self.expect("retries", &[("retry-a", 1), ("retry-b", 0), ("retry-c", 0)]).await?)
    }

    /// A token moves between two keys, so that each get finds its key without a value.
    async fn snapshot(&self) -> ClientResult {
        let bank = self.client.bucket(BANK);
        let gets = SnapshotRead::gets(&self.plan(vec![add("view-a"), add("view-b")]));
        let mut read = SnapshotRead::new(secs(60));
        for _ in 0..2 {
            let mut round = Vec::new();
            for (get, other) in gets.iter().zip(["view-b", "view-a"]) {
                self.client.transact([bank.item(&get.key).delete(), bank.item(other).put("token")]).await?;
                round.push(self.client.ask(get).await?);
            }
            if let Compared::Snapshot(states) = read.compare(round, Moment::default(), Moment::default())? {
                self.cluster.fail(format!("a snapshot lacks the token: {states:?}"));
            }
        }
        Ok(())
    }

    /// No node can resolve an intent whose record is in an ordinary bucket, so the intent outlasts tombstone GC.
    async fn stuck_intent(&self) -> ClientResult {
        let mut own = self.transaction(vec![add("stuck")]);
        self.advance(&mut own).await?;
        let Some((key, Step::Prepare(mut prepare))) = own.steps().pop() else {
            return Ok(());
        };
        prepare.owner.record.bucket = key.bucket;
        let [StepReply::Prepared { intent, .. }] = self.send(&[(key.clone(), Step::Prepare(prepare))]).await?[..]
        else {
            return Err("the key was not prepared".into());
        };
        self.cluster.sleep(secs(60)).await;
        // Each owner at which a get has waited for the intent reports it once.
        let mut stuck = 0;
        for node in 1..=3 {
            stuck = stuck.max(self.cluster.client_of([node], 0).await.unrecorded().status().await?.transactions.stuck);
        }
        self.send(&[(key, Step::Resolve { attempt: own.attempt(), committed: Some(intent), timestamp_ms: None })])
            .await?;
        self.expect("an intent that has lasted", &[("stuck", 1)]).await?;
        if stuck != 1 {
            self.cluster.fail(format!("no owner reports more than {stuck} stuck transactions"));
        }
        Ok(())
    }
}

fn cluster(seed: u64) -> Simulation {
    Simulation::from_seed(seed).nodes(3).configure(|config| {
        config.ring.partitions = 8;
        config.repair.interval_ms = 400;
        config.repair.max_write_age_ms = 10_000;
    })
}

pub fn executions(seed: u64) -> Simulation {
    cluster(seed).client("coordinator", async |cluster| {
        let stage = Stage::new(cluster, 3).await?;
        stage.aborts().await?;
        stage.late_prepare().await?;
        stage.key_lock().await?;
        stage.write_skew().await?;
        stage.unresolved_commit().await?;
        stage.retries().await?;
        stage.snapshot().await
    })
}

pub fn locks_after_conflicts(seed: u64) -> Simulation {
    cluster(seed).client("coordinator", async |cluster| Stage::new(cluster, 3).await?.locks_after_conflicts().await)
}

pub fn stuck_intent(seed: u64) -> Simulation {
    cluster(seed)
        .step(millis(8))
        .client("coordinator", async |cluster| Stage::new(cluster, 3).await?.stuck_intent().await)
}

/// A coordinator commits a transaction and resolves none of its keys. The history is then closed.
pub fn closing_beside_intents(seed: u64) -> Simulation {
    let coordinator = async |cluster: Cluster| -> ClientResult {
        let stage =
            Stage::with_policy(cluster, Bucket { history_ms: 3_600_000, ..bank(3) }.with_first_history()).await?;
        let (mut own, _) = stage.prepared(vec![add("a"), add("b")]).await?;
        // Only nodes read the floor of a history, which no closing has raised yet.
        own.advance(vec![Ok(StepReply::Floor(0))]);
        assert!(stage.commits(&mut own).await?);
        let closed = stage.client.ask(&HistoryClose { buckets: vec![BANK.to_owned()], backed_up_ms: 0 }).await?;
        let mut changes = stage.client.bucket(BANK).history().next().await?.changes;
        changes.retain(|change| change.position.0 < closed.histories[0].end);
        if changes.len() != 2 {
            stage.cluster.fail(format!("the closed history has only {changes:?} of a committed transaction"));
        }
        Ok(())
    };
    cluster(seed).client("coordinator", coordinator)
}

/// While the clock of a single node is two hours ahead, coordinators abandon a commit, a prepare and a key lock. No
/// request meets their keys.
pub fn postdated_intents(seed: u64) -> Simulation {
    let abandon = async |cluster: Cluster| -> ClientResult {
        let stage = Stage::new(cluster, 1).await?;
        let cluster = &stage.cluster;
        cluster.inject(cluster.now(), Fault::Machine(1, MachineFault::JumpClock(2 * 3_600_000)));
        cluster.sleep(secs(1)).await;
        let (mut own, _) = stage.prepared(vec![add("committed")]).await?;
        assert!(stage.commits(&mut own).await?);
        stage.prepared(vec![add("prepared")]).await?;
        let mut own = stage.transaction(vec![add("reserved")]);
        stage.advance(&mut own).await?;
        if let Some((key, Step::Prepare(prepare))) = own.steps().pop() {
            stage.send(&[(key, Step::Reserve(prepare.owner))]).await?;
        }
        cluster.inject(cluster.now(), Fault::Machine(1, MachineFault::SetClockRight));
        Ok(())
    };
    cluster(seed).nodes(1).step(millis(8)).client("coordinator", abandon).settles_within(secs(30))
}

/// The clock of a single node jumps an hour ahead before a retry: while the node runs, and then while it is down.
/// Returns the request id of the transaction.
async fn retry_across_clock_jumps(stage: &Stage) -> Result<RequestId, Error> {
    let (cluster, id) = (&stage.cluster, stage.client.new_request_id());
    let transaction = stage.client.transact([stage.client.bucket(BANK).item("x").add(1)]).request_id(id);
    let jump = || Fault::Machine(1, MachineFault::JumpClock(3_600_000));
    transaction.clone().await?;
    for faults in [vec![jump()], vec![Fault::Kill(vec![1]), jump(), Fault::Restart(vec![1])]] {
        for fault in faults {
            cluster.sleep(secs(1)).await;
            cluster.inject(cluster.now(), fault);
        }
        cluster.sleep(secs(4)).await;
        transaction.clone().await?;
        stage.expect("a retry after a jump of the clock", &[("x", 1)]).await?;
    }
    Ok(id)
}

pub fn retries_after_clock_jumps(seed: u64) -> Simulation {
    let retry = async |cluster| Ok(retry_across_clock_jumps(&Stage::new(cluster, 1).await?).await.map(drop)?);
    cluster(seed).nodes(1).step(millis(8)).client("alice", retry)
}

/// A transaction record whose expiry was renewed expires after ten minutes of steady time.
pub fn expiry_after_clock_jumps(seed: u64) -> Simulation {
    let wait = async |cluster: Cluster| -> ClientResult {
        let stage = Stage::new(cluster, 1).await?;
        let id = retry_across_clock_jumps(&stage).await?;
        for (wait, total) in [(secs(580), 1), (secs(30), 2)] {
            stage.cluster.sleep(wait).await;
            stage.client.transact([stage.client.bucket(BANK).item("x").add(1)]).request_id(id).await?;
            stage.expect("a retry after a wait", &[("x", total)]).await?;
        }
        Ok(())
    };
    cluster(seed).nodes(1).step(millis(8)).at_most(secs(800)).client("alice", wait)
}

/// Clients of two nodes transfer all the time, and one of these nodes crashes.
pub fn crash_of_a_coordinator(seed: u64) -> Simulation {
    let transfers = async |cluster: Cluster, node: u64| -> ClientResult {
        let client = cluster.client_of([node], 4).await.unrecorded().clone();
        let bank = client.bucket(BANK);
        cluster.until(secs(8)).await;
        while cluster.now() < secs(13) {
            let began = cluster.now();
            let sent = client.transact([bank.item("a").add(1), bank.item("b").add(-1)]).await;
            if node == 2 && (sent.is_err() || cluster.now() - began > millis(1500)) {
                cluster.fail(format!("a transfer has taken {:?}: {sent:?}", cluster.now() - began));
            }
            if sent.is_err() {
                break;
            }
        }
        Ok(())
    };
    cluster(seed)
        .step(millis(1))
        .client("operator", async |cluster| Ok(Stage::new(cluster, 3).await.map(drop)?))
        .client("first", async move |cluster| transfers(cluster, 1).await)
        .client("second", async move |cluster| transfers(cluster, 2).await)
        .at(secs(10) + millis(seed % 100), Fault::Crash(vec![1]))
        .at(secs(14), Fault::Restart(vec![1]))
}

/// Node 2 misses some puts, and only node 1 accepts their deletes. A query of these two nodes must settle each key.
pub fn query_beside_unfinished_deletes(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).nodes(3).configure(|config| {
        super::without_repair(config);
    });
    simulation.client("reader", async |cluster| {
        let mut orders = Vec::new();
        for node in 1..=2 {
            orders.push(cluster.client_of([node], 0).await.unrecorded().bucket("orders"));
        }
        cluster.until(secs(3)).await;
        let conflict = ConflictRule::Linearizable;
        let policy = Bucket { name: "orders".to_owned(), conflict, partitioned: true, ..Bucket::default_bucket(3) };
        orders[0].client().create_bucket(policy).await?;
        let keys = Vec::from_iter((0..8).map(|customer| format!("{customer}/order")));
        cluster.inject(cluster.now(), Fault::Cut(links(&[2], &[1, 3])));
        cluster.sleep(secs(10)).await;
        let mut deletes = Vec::new();
        for key in &keys {
            let written = orders[0].put(key, "open").await?;
            deletes.push(orders[0].delete(key).context(&written.context).timeout(secs(1)).send());
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[3])));
        cluster.sleep(millis(20)).await;
        join_all(deletes).await;
        cluster.sleep(secs(10)).await;

        cluster.inject(cluster.now(), Fault::Mend(links(&[1], &[2])));
        cluster.sleep(secs(10)).await;
        let mut queried = Vec::new();
        for customer in 0..keys.len() {
            queried.push(orders[1].query(customer.to_string()).page().await?.items.len());
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[2])));
        cluster.inject(cluster.now(), Fault::Mend(links(&[2], &[3])));
        cluster.sleep(secs(10)).await;
        for (key, items) in keys.iter().zip(queried) {
            if items == 0 && !orders[1].get(key).await?.is_absent() {
                cluster.fail(format!("a query has lacked {key}, and a later get finds it"));
            }
        }
        Ok(())
    })
}
