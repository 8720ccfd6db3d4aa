//! A client of queries, on a partition key that no other client writes, so that it knows what each page must have.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::bucket::Bucket as Policy;
use cartwheel::version::ConflictRule;
use cartwheel_client::{Bucket, Client, Query};

use super::cluster::Cluster;
use super::transactions::partitioned;
use crate::dice::Dice;
use crate::history::{BucketKey, Damage};

const SORT_KEYS: [&str; 5] = ["", "a", "a/1", "ab", "b"];

pub(super) struct Partition<'a> {
    cluster: &'a Cluster,
    policy: Policy,
    bucket: Bucket,
    partition_key: String,
    states: BTreeMap<&'static str, State>,
    writes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Absent,
    Value(String),
    /// A write of unknown outcome may take effect at any time.
    Unknown,
}

impl<'a> Partition<'a> {
    pub(super) fn new(cluster: &'a Cluster, client: &Client, number: u64, dice: &mut Dice) -> Self {
        let (name, conflict) =
            *dice.pick(&[("orders", ConflictRule::Linearizable), ("shelves", ConflictRule::Siblings)]);
        Self {
            cluster,
            policy: Policy { ordered: conflict == ConflictRule::Siblings, ..partitioned(name, conflict) },
            bucket: client.bucket(name),
            partition_key: format!("client-{number}"),
            states: SORT_KEYS.into_iter().map(|key| (key, State::Absent)).collect(),
            writes: 0,
        }
    }

    pub(super) fn policy(&self) -> Policy {
        self.policy.clone()
    }

    pub(super) async fn step(&mut self, dice: &mut Dice, timeout: Duration) {
        for _ in 0..dice.below(3) {
            self.write(dice, timeout).await;
        }
        let mut bound = || if dice.one_in(3) { *dice.pick(&SORT_KEYS) } else { "" };
        let (prefix, start, end) = (bound(), bound(), bound());
        let is_wanted = |key: &&str| key.starts_with(prefix) && *key >= start && (end.is_empty() || *key < end);
        let mut wanted = Vec::from_iter(SORT_KEYS.into_iter().filter(is_wanted));
        let limit = dice.between(1, 4) as usize;
        let mut query = self.bucket.query(&self.partition_key).prefix(prefix).start(start).end(end);
        if dice.one_in(2) {
            query = query.reverse();
            wanted.reverse();
        }
        if let Some(found) = self.pages(query.limit(limit as u32).timeout(timeout), limit).await {
            self.compare(&wanted, found);
        }
    }

    async fn write(&mut self, dice: &mut Dice, timeout: Duration) {
        let sort_key = *dice.pick(&SORT_KEYS);
        let key = format!("{}/{sort_key}", self.partition_key);
        self.cluster.history.borrow_mut().partitioned_keys.insert(BucketKey::new(self.bucket.name(), &key));
        self.writes += 1;
        let (next, outcome) = if dice.one_in(2) {
            (State::Absent, self.bucket.delete(&key).timeout(timeout).await)
        } else {
            let value = format!("value-{}", self.writes);
            (State::Value(value.clone()), self.bucket.replace(&key, value).timeout(timeout).await)
        };
        self.cluster.note(&format!("{} {key} becomes {next:?}: {:?}", self.bucket.name(), outcome.as_ref().err()));
        let state = self.states.entry(sort_key).or_insert(State::Absent);
        match outcome {
            Ok(_) if *state != State::Unknown => *state = next,
            Err(error) if error.outcome_is_unknown() => *state = State::Unknown,
            _ => {}
        }
    }

    /// The sort keys of all pages, each with its values; `None` after an error.
    async fn pages(&self, mut query: Query, limit: usize) -> Option<Vec<(String, Vec<String>)>> {
        let (mut found, text) = (Vec::new(), |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned());
        loop {
            let page = query.page().await.inspect_err(|error| self.cluster.note(&format!("query: {error}"))).ok()?;
            if page.items.len() > limit || page.items.len() < limit && page.next.is_some() {
                self.cluster.fail(format!("a page with the limit {limit} is neither full nor the last: {page:?}"));
            }
            for item in &page.items {
                found
                    .push((text(item.sort_key()), item.object.values.iter().map(|value| text(&value.bytes)).collect()));
            }
            match page.next {
                Some(next) => query = query.cursor(next),
                None => return Some(found),
            }
        }
    }

    fn compare(&self, wanted: &[&str], mut found: Vec<(String, Vec<String>)>) {
        self.cluster.happened("a query that was answered");
        let history = self.cluster.history.borrow();
        // Only registers keep their promise while an owner lacks what it has acknowledged.
        let is_damaged = |damage: &Damage| *damage.key.bucket == *self.bucket.name();
        if history.rollback.is_some() || !self.policy.is_linearizable() && history.damages.iter().any(is_damaged) {
            return;
        }
        let mut expected = Vec::new();
        for key in wanted {
            match &self.states[key] {
                State::Value(value) => expected.push(((*key).to_owned(), vec![value.clone()])),
                State::Absent => {}
                State::Unknown => found.retain(|(own, _)| own != key),
            }
        }
        for (_, values) in &mut found {
            // Two attempts of one put are siblings until they meet.
            values.dedup();
        }
        if found != expected {
            let name = self.bucket.name();
            self.cluster
                .fail(format!("a query of {name} {} has found {found:?}, not {expected:?}", self.partition_key));
        }
    }
}
