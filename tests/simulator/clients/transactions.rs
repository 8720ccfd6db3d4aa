//! A client of transactions: transfers in a bank whose total is zero, and appends to lists.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::RequestError;
use cartwheel::version::ConflictRule;
use cartwheel_client::{Bucket, Client, Error, Item, Object};

use super::cluster::Cluster;
use super::partitions::Partition;
use super::redis_transactions;
use super::work::RetryPolicy;
use crate::dice::Dice;
use crate::history::{BucketKey, ListTransaction, Span};
use crate::time::{millis, secs};

const LEDGER: &str = "ledger";

/// Each account is a partition key of its own. Two lists share one.
const ACCOUNTS: [&str; 4] = ["ann/balance", "bob/balance", "cy/balance", "di/balance"];
const LISTS: [&str; 4] = ["lists/a", "lists/b", "c/list", "d/list"];

/// The keys that each wide transaction increments: more than release 1.1 allows.
const WIDE_KEYS: usize = 102;

pub(super) struct TransactionWorker<'a> {
    cluster: &'a Cluster,
    client: Client,
    ledger: Bucket,
    dice: &'a mut Dice,
    timeout: Duration,
    /// The key that counts this client's transfers, and the least and the greatest total that it may have.
    count: (String, i64, i64),
}

impl TransactionWorker<'_> {
    pub(super) async fn work(
        cluster: Cluster,
        retry_policy: RetryPolicy,
        rest_ms_max: u64,
        until: Duration,
        has_redis: bool,
    ) {
        let mut dice = cluster.dice();
        let attempt_timeout = millis(*dice.pick(&[150, 400, 2_000]));
        let (retries, timeout) = if retry_policy == RetryPolicy::Patient { (4, secs(5)) } else { (1, millis(800)) };
        while cluster.now() < until {
            let client = cluster.library_client(cluster.serving(), retries, Some(attempt_timeout)).await;
            let (moves, number) = (cluster.addresses.moves(), cluster.history.borrow_mut().next_client());
            let mut partition = Partition::new(&cluster, &client, number, &mut dice);
            let (ledger, count) = (client.bucket(LEDGER), (format!("count-{number}/transfers"), 0, 0));
            let mut worker = TransactionWorker { cluster: &cluster, client, ledger, dice: &mut dice, timeout, count };
            while cluster.now() < until && cluster.addresses.moves() == moves {
                if worker.has_buckets(&partition).await {
                    if has_redis && worker.dice.one_in(2) {
                        redis_transactions::step(&cluster, &worker.client, worker.dice, timeout).await;
                    } else {
                        worker.step(&mut partition).await;
                    }
                }
                cluster.sleep(millis(worker.dice.below(rest_ms_max))).await;
            }
        }
    }

    /// A rollback of all nodes may undo the creation.
    async fn has_buckets(&self, partition: &Partition<'_>) -> bool {
        for policy in [partitioned(LEDGER, ConflictRule::Linearizable), partition.policy()] {
            let exists = self.cluster.history.borrow().has_bucket(&policy.name);
            if !exists && self.client.create_bucket(policy).await.is_err() {
                self.cluster.sleep(millis(500)).await;
                return false;
            }
        }
        let keys = ACCOUNTS.into_iter().chain(LISTS).chain([&*self.count.0]);
        self.cluster.history.borrow_mut().partitioned_keys.extend(keys.map(|key| BucketKey::new(LEDGER, key)));
        true
    }

    async fn step(&mut self, partition: &mut Partition<'_>) {
        // A wide transaction costs as much as 30 others.
        if Dice::new(self.cluster.seed, "wide transactions").one_in(3) && self.dice.one_in(24) {
            return self.wide_transfer().await;
        }
        match self.dice.below(16) {
            0..3 => self.transfer().await,
            3 => self.empty_an_account().await,
            4..6 => _ = audit(self.cluster, &self.client).await,
            6..10 => self.append().await,
            10 => self.get_a_list().await,
            11 => self.query_lists().await,
            _ => partition.step(self.dice, self.timeout).await,
        }
    }

    fn some_of(&mut self, keys: [&'static str; 4], count: usize) -> Vec<&'static str> {
        let mut keys = keys.to_vec();
        (0..count).map(|_| keys.remove(self.dice.below(keys.len() as u64) as usize)).collect()
    }

    /// Sends a transfer by increments, and sometimes again with its request id. The client's count shows a second effect.
    async fn transfer(&mut self) {
        let (accounts, amount) = (self.some_of(ACCOUNTS, 2), self.dice.between(1, 9).cast_signed());
        let items = [
            self.ledger.item(accounts[0]).add_within(-amount, -12),
            self.ledger.item(accounts[1]).add(amount),
            self.ledger.item(&self.count.0).add(1),
        ];
        let transaction = self.client.transact(items).request_id(self.client.new_request_id()).timeout(self.timeout);
        let (mut outcomes, mut may_count) = (Vec::new(), false);
        for _ in 0..self.dice.between(1, 3) {
            let outcome = transaction.clone().await;
            self.cluster.note(&format!("transfer of {amount} between {accounts:?}: {outcome:?}"));
            self.cluster.happened(name_of(&outcome));
            match outcome {
                Ok(results) => outcomes.push(results[2].total),
                Err(error) if has_failed(&error) => outcomes.push(None),
                Err(error) => may_count |= error.outcome_is_unknown(),
            }
        }
        let (key, least, greatest) = &mut self.count;
        let is_right = match outcomes[..] {
            [first, second] if first != second => false,
            [Some(total), ..] => (*least + 1..=*greatest + 1).contains(&total),
            _ => true,
        };
        if !is_right && self.cluster.history.borrow().rollback.is_none() {
            self.cluster.fail(format!("{key} was between {least} and {greatest}, and one transfer got {outcomes:?}"));
        }
        match outcomes.first() {
            // The transfers of unknown outcome that have not counted yet still may.
            Some(Some(total)) => (*least, *greatest) = (*total, *greatest + 1),
            Some(None) => {}
            None => *greatest += i64::from(may_count),
        }
    }

    /// A transfer that also increments all wide keys, whose totals must therefore be equal.
    async fn wide_transfer(&mut self) {
        let accounts = self.some_of(ACCOUNTS, 2);
        let keys = Vec::from_iter((0..WIDE_KEYS).map(|number| format!("wide-{}/{number}", number % 8)));
        self.cluster.history.borrow_mut().partitioned_keys.extend(keys.iter().map(|key| BucketKey::new(LEDGER, key)));
        let mut items = Vec::from_iter(keys.iter().map(|key| self.ledger.item(key).add(1)));
        items.extend([self.ledger.item(accounts[0]).add(-1), self.ledger.item(accounts[1]).add(1)]);
        let outcome = self.client.transact(items).timeout(self.timeout).await;
        self.cluster.note(&format!("wide transfer between {accounts:?}: {:?}", outcome.as_ref().err()));
        let Ok(results) = outcome else {
            return;
        };
        self.cluster.happened("a wide transaction");
        let totals = Vec::from_iter(results[..WIDE_KEYS].iter().map(|result| result.total));
        if totals.iter().any(|total| *total != totals[0]) {
            self.cluster.fail(format!("an earlier wide transaction has taken effect in part: {totals:?}"));
        }
    }

    /// Moves a whole balance, and deletes its key.
    async fn empty_an_account(&mut self) {
        let accounts = Vec::from_iter(self.some_of(ACCOUNTS, 2).into_iter().map(|key| self.ledger.item(key)));
        let empty = |values: &mut [Option<Bytes>]| {
            let total = balance(values[0].take().as_ref()) + balance(values[1].as_ref());
            values[1] = (total != 0).then(|| total.to_string().into());
            Ok::<_, Error>(())
        };
        let emptied = tokio::time::timeout(self.timeout, self.client.update_all(&accounts, empty)).await;
        self.cluster.note(&format!("emptying of an account: {emptied:?}"));
    }

    /// Reads some lists, and appends to some of them if none has changed.
    async fn append(&mut self) {
        let count = self.dice.between(1, 4) as usize;
        let keys = self.some_of(LISTS, count);
        let Some(read) = snapshot_of_lists(self.cluster, &self.client, &keys).await else {
            return;
        };
        let appends = self.dice.between(1, count as u64 + 1) as usize;
        let element = self.cluster.history.borrow().list_transactions.len();
        let (mut items, mut values) = (Vec::new(), Vec::new());
        for (at, (key, object)) in keys.iter().zip(&read).enumerate() {
            let list = list_of(object).into_iter().chain([element as u64]);
            values.push(Vec::from_iter(list.map(|element| element.to_string())).join(","));
            let item = self.ledger.item(key).if_version(object.version.unwrap_or(0));
            items.push(if at < appends { item.put(values[at].clone()).content_type("text/csv") } else { item });
        }
        let mut span = Span::begin(self.cluster.now());
        record(self.cluster, span, keys.iter().copied().zip(&read), &keys[..appends]);
        let outcome = if count == 1 && self.dice.one_in(2) {
            let put = self.ledger.put(keys[0], values.remove(0)).if_version(read[0].version.unwrap_or(0));
            put.timeout(self.timeout).await.map(drop)
        } else {
            let outcome = self.client.transact(items).timeout(self.timeout).await.map(drop);
            self.cluster.happened(name_of(&outcome));
            outcome
        };
        span.end(self.cluster.now(), &outcome);
        self.cluster.note(&format!("append of {element} to {:?} of {keys:?}: {outcome:?}", &keys[..appends]));
        self.cluster.history.borrow_mut().list_transactions[element].span = span;
    }

    async fn get_a_list(&mut self) {
        let (key, mut span) = (*self.dice.pick(&LISTS), Span::begin(self.cluster.now()));
        let read = self.ledger.get(key).timeout(self.timeout).await;
        span.end(self.cluster.now(), &read);
        if let Ok(object) = &read {
            record(self.cluster, span, [(key, object)], &[]);
        }
    }

    /// Each item of a page is a read of its own, and so is each key that the page lacks.
    async fn query_lists(&mut self) {
        let mut span = Span::begin(self.cluster.now());
        let page = self.ledger.query("lists").timeout(self.timeout).page().await;
        span.end(self.cluster.now(), &page);
        let Ok(page) = page else {
            return;
        };
        let history = &mut self.cluster.history.borrow_mut().list_transactions;
        for key in &LISTS[..2] {
            let item = page.items.iter().find(|item| item.key == key.as_bytes());
            let reads = vec![((*key).to_owned(), item.map_or_else(Vec::new, |item| list_of(&item.object)))];
            history.push(ListTransaction { span, reads, appends_to: Vec::new(), element: history.len() as u64 });
        }
    }
}

pub(super) fn partitioned(name: &str, conflict: ConflictRule) -> Policy {
    let strict = conflict != ConflictRule::Linearizable;
    Policy { name: name.to_owned(), conflict, partitioned: true, strict, ..Policy::default_bucket(N_DEFAULT) }
}

/// Reads the bank and all lists of the healed cluster. Returns false after an error.
pub(super) async fn read_the_ledger(cluster: &Cluster, client: &Client) -> bool {
    let exists = cluster.history.borrow().has_bucket(LEDGER);
    !exists || audit(cluster, client).await && snapshot_of_lists(cluster, client, &LISTS).await.is_some()
}

fn items(client: &Client, keys: &[&str]) -> Vec<Item> {
    keys.iter().map(|key| client.bucket(LEDGER).item(key)).collect()
}

/// Returns whether the snapshot could be read.
async fn audit(cluster: &Cluster, client: &Client) -> bool {
    let mut span = Span::begin(cluster.now());
    let read = client.snapshot(&items(client, &ACCOUNTS)).await;
    span.end(cluster.now(), &read);
    let Ok(objects) = read.inspect_err(|error| cluster.note(&format!("audit: {error}"))) else {
        return false;
    };
    cluster.happened("a snapshot of the bank");
    let balances =
        Vec::from_iter(objects.iter().map(|object| balance(object.values.first().map(|value| &value.bytes))));
    cluster.note(&format!("audit: {balances:?}"));
    if balances.iter().sum::<i64>() != 0 {
        cluster.fail(format!("the total of the bank is not zero in the snapshot {balances:?} of {span:?}"));
    }
    true
}

async fn snapshot_of_lists(cluster: &Cluster, client: &Client, keys: &[&str]) -> Option<Vec<Object>> {
    let mut span = Span::begin(cluster.now());
    let read = client.snapshot(&items(client, keys)).await;
    span.end(cluster.now(), &read);
    let objects = read.inspect_err(|error| cluster.note(&format!("snapshot of {keys:?}: {error}"))).ok()?;
    record(cluster, span, keys.iter().copied().zip(&objects), &[]);
    Some(objects)
}

fn record<'a>(
    cluster: &Cluster,
    span: Span,
    read: impl IntoIterator<Item = (&'a str, &'a Object)>,
    appends_to: &[&str],
) {
    let reads = read.into_iter().map(|(key, object)| (key.to_owned(), list_of(object))).collect();
    let appends_to = appends_to.iter().map(|key| (*key).to_owned()).collect();
    let history = &mut cluster.history.borrow_mut().list_transactions;
    history.push(ListTransaction { span, reads, appends_to, element: history.len() as u64 });
}

/// A text that is no number becomes an element that no transaction has.
fn list_of(object: &Object) -> Vec<u64> {
    let Some(value) = object.values.first() else {
        return Vec::new();
    };
    String::from_utf8_lossy(&value.bytes).split(',').map(|element| element.parse().unwrap_or(u64::MAX)).collect()
}

/// A text that is no number breaks the total.
fn balance(value: Option<&Bytes>) -> i64 {
    value.map_or(0, |value| String::from_utf8_lossy(value).parse().unwrap_or(1 << 40))
}

fn has_failed(error: &Error) -> bool {
    matches!(error.refusal(), Some(RequestError::TransactionFailed { .. }))
}

fn name_of<T>(outcome: &Result<T, Error>) -> &'static str {
    match outcome {
        Ok(_) => "a transaction that committed",
        Err(error) if has_failed(error) => "a transaction whose condition failed",
        Err(error) if error.outcome_is_unknown() => "a transaction of unknown outcome",
        Err(_) => "a transaction that was refused",
    }
}
