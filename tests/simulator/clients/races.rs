//! Clients that race each other through different nodes: conditional puts, Redis pipelines, and puts behind a
//! truncation. Each workload has buckets of its own, and checks its outcomes itself.

use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::message::client::RequestError;
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel::version::ConflictRule;
use cartwheel_client::{Client, Error, ErrorKind, QuorumKind};
use futures::future::{OptionFuture, join, join_all, join3};
use tokio::time::timeout;

use super::cluster::Cluster;
use crate::feature::{Feature, Features};
use crate::time::{millis, secs};

const CLAIMS: [(&str, ConflictRule); 2] = [("claims", ConflictRule::Siblings), ("latest-claims", ConflictRule::Lww)];
const PIPELINES: (&str, u8) = ("pipelines", 11);

/// How long the last checks may wait for the cluster to heal after the faults.
const PATIENCE: Duration = secs(20);

/// The most racers of a round.
const RACERS_MAX: u64 = 5;

pub async fn race(cluster: Cluster, features: &Features, until: Duration) {
    let connect = async |node| Some(timeout(secs(5), cluster.client_of([node], 2)).await.ok()?.unrecorded().clone());
    let clients =
        Vec::from_iter(join_all((1..=cluster.nodes().min(RACERS_MAX)).map(connect)).await.into_iter().flatten());
    let Some(admin) = clients.first() else { return };
    while !admin.cluster().await.is_ok_and(|described| described.version >= VERSION_OF_2_0) {
        if cluster.now() >= until {
            return;
        }
        cluster.sleep(millis(200)).await;
    }
    let races = Races { cluster: &cluster, clients: &clients, life: cluster.now().as_millis(), until };
    // One lost disk may take a put with w = 1.
    let keeps_disks = !features.destroys_records();
    join3(
        join_all(CLAIMS.map(|(name, rule)| races.claim(name, rule))),
        OptionFuture::from(keeps_disks.then(|| races.truncate())),
        OptionFuture::from(features.has(Feature::Redis).then(|| races.pipelines())),
    )
    .await;
}

struct Races<'a> {
    cluster: &'a Cluster,
    /// Each talks to one node.
    clients: &'a [Client],
    /// Tells this life of the racers' host from earlier ones, whose requests may still take effect.
    life: u128,
    until: Duration,
}

impl Races<'_> {
    /// Returns false if the faults have left no time for that.
    async fn create(&self, policy: Bucket) -> bool {
        while self.clients[0].create_bucket(policy.clone()).await.is_err() {
            if self.cluster.now() >= self.until {
                return false;
            }
            self.cluster.sleep(millis(200)).await;
        }
        true
    }

    /// All clients put each new key if it is absent.
    async fn claim(&self, name: &str, conflict: ConflictRule) {
        if !self.create(Bucket { name: name.to_owned(), conflict, ..Bucket::default_bucket(3) }).await {
            return;
        }
        let mut rounds = Vec::new();
        while self.cluster.now() < self.until && rounds.len() < 60 {
            let key = format!("seat-{}-{}", self.life, rounds.len());
            let racers = self.clients.iter().enumerate();
            let put = async |(racer, client): (usize, &Client)| {
                client.bucket(name).put(&key, racer.to_string()).if_absent().await
            };
            let outcomes = join_all(racers.map(put)).await;
            if outcomes.iter().filter(|outcome| outcome.is_ok()).count() > 1 {
                self.cluster.fail(format!("two conditional puts of {key} in {name} have won: {outcomes:?}"));
            }
            if outcomes.iter().any(Result::is_ok) && outcomes.iter().any(has_lost) {
                self.cluster.happened("a race of conditional puts with a winner and a loser");
            }
            rounds.push((key, outcomes));
            self.cluster.sleep(millis(400)).await;
        }
        for (key, outcomes) in rounds {
            let get = self.clients[0].bucket(name).get(&key).r(QuorumKind::All).send();
            let Ok(Ok(object)) = timeout(secs(1), get).await else { break };
            let has = |racer: usize| object.values.iter().any(|value| value.bytes == racer.to_string());
            for (racer, outcome) in outcomes.iter().enumerate() {
                if outcome.is_ok() && !has(racer) && !object.values.is_empty() || has_lost(outcome) && has(racer) {
                    self.cluster.fail(format!("{key} in {name} has {:?} after {outcomes:?}", object.values));
                }
            }
        }
    }

    /// Each client puts a key after a truncation has returned. All acknowledged keys must arrive in the new bucket.
    async fn truncate(&self) {
        let flushed = &format!("flushed-{}", self.life);
        if !self.create(Bucket { name: flushed.clone(), w: QuorumKind::ONE, ..Bucket::default_bucket(3) }).await {
            return;
        }
        let admin = &self.clients[0];
        for round in 0..8 {
            self.cluster.sleep(secs(1)).await;
            // After an unknown outcome, the truncation may still happen, and take the puts of a later round.
            match admin.truncate_bucket(flushed).await {
                _ if self.cluster.now() >= self.until => return,
                Err(error) if error.kind() == ErrorKind::OutcomeUnknown => return,
                Err(_) => continue,
                Ok(_) => {}
            }
            let put = async |(number, client): (usize, &Client)| {
                let key = format!("{round}-{number}");
                client.bucket(flushed).put(&key, "value").await.ok().map(|_| key)
            };
            for key in join_all(self.clients.iter().enumerate().map(put)).await.into_iter().flatten() {
                if !self.arrives(flushed, &key).await {
                    return;
                }
            }
        }
    }

    /// Waits until the owners have a key, which a fallback may hold until the faults end.
    async fn arrives(&self, bucket: &str, key: &str) -> bool {
        loop {
            let is_late = self.cluster.now() > self.until + PATIENCE;
            match self.clients[0].bucket(bucket).get(key).r(QuorumKind::All).strict().await {
                Ok(object) if !object.is_absent() => return true,
                Ok(_) if is_late && self.are_hints_delivered().await => {
                    self.cluster.fail(format!("the put of {key} was acknowledged after a truncation, and is lost"));
                    return false;
                }
                _ if is_late => return false,
                _ => self.cluster.sleep(millis(500)).await,
            }
        }
    }

    /// Whether no node keeps a hint. An operator may have paused their delivery.
    async fn are_hints_delivered(&self) -> bool {
        let hints = join_all(self.clients.iter().map(Client::hints)).await;
        self.clients.len() as u64 == self.cluster.nodes()
            && hints.iter().all(|own| own.as_ref().is_ok_and(|own| own.owners.iter().all(|owner| owner.hints == 0)))
    }

    /// Of the pipelines `SET a; GET b` and `SET b; GET a`, at least one must see the other's write.
    async fn pipelines(&self) {
        let (name, number) = PIPELINES;
        if !self.create(Bucket { name: name.to_owned(), ..cartwheel::cluster::default_database(number) }).await {
            return;
        }
        let mut round = 0;
        while self.cluster.now() < self.until && round < 20 {
            round += 1;
            let send = async |node, own, other| {
                let commands =
                    [format!("SELECT {number}"), format!("SET {own}{round} 1"), format!("GET {other}{round}")];
                let replies =
                    timeout(secs(5), self.cluster.redis(node, &commands.each_ref().map(String::as_str))).await;
                replies.is_ok_and(|replies| replies.is_ok_and(|replies| replies == ["+OK", "+OK", "$-1"]))
            };
            if join(send(1, "a", "b"), send(2, "b", "a")).await == (true, true) {
                self.cluster.fail(format!("neither pipeline of round {round} has seen the write of the other"));
            }
            self.cluster.sleep(millis(700)).await;
        }
    }
}

fn has_lost<T>(outcome: &Result<T, Error>) -> bool {
    matches!(outcome, Err(Error::Refused { refusal: RequestError::ConditionFailed { .. }, .. }))
}
