//! Coordinates the transactions and snapshot reads of this node's clients, each in a task of its own.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::auth::Principal;
use cartwheel::coordination::KeyRequest;
use cartwheel::entropy::Entropy;
use cartwheel::key::BucketId;
use cartwheel::limits::TRANSACTION_KEYS_IN_FLIGHT_MAX;
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketCreate, Get, GetSnapshot, GotSnapshot, ItemAction, Put, RequestError, Sibling, Transact, TransactItem,
    Transacted,
};
use cartwheel::message::transaction::{AttemptId, AttemptProbe, KeyAddress};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
use cartwheel::transaction::{Committed, Compared, Plan, SnapshotRead, Transaction};
use cartwheel::version::{ContextSecret, RequestId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::steps::Steps;
use crate::bridge::{Envelope, Peers, Router};
use crate::runtime::{EntropySource, Locked, Reservation};
use crate::server::Authenticator;

/// The time for the steps after the reply. A resolver settles the intents that remain.
const CLEANUP_TIME: Duration = Duration::from_secs(5);

pub struct Transactions {
    steps: Arc<Steps>,
    peers: Peers,
    auth: Arc<Authenticator>,
    secret: ContextSecret,
    entropy: Locked<Box<dyn Entropy + Send>>,
    /// One credit for each key of a transaction, until its intents are resolved.
    credits: Arc<Semaphore>,
    /// The age from which a node refuses a write: a third of the grace period of tombstone GC.
    attempt_age_max: Duration,
}

/// A request that has passed its checks.
struct Admitted {
    plan: Plan,
    principal: Principal,
    deadline: Moment,
    held: Arc<Reservation>,
    _credits: OwnedSemaphorePermit,
}

/// Shows the current attempt of a task to probes, until the task ends.
struct Shown<'a> {
    steps: &'a Steps,
    attempt: u64,
}

impl Shown<'_> {
    fn note_progress(&self) {
        self.steps.progress.lock().note(self.attempt, self.steps.shards.clock.now());
    }
}

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        self.steps.progress.lock().forget(self.attempt);
    }
}

impl Transactions {
    pub fn new(
        steps: Arc<Steps>,
        (peers, auth): (Peers, Arc<Authenticator>),
        secret: ContextSecret,
        entropy: &dyn EntropySource,
        attempt_age_max: Duration,
    ) -> Self {
        let credits = Arc::new(Semaphore::new(TRANSACTION_KEYS_IN_FLIGHT_MAX));
        Self { steps, peers, auth, secret, entropy: Locked::new(entropy.fork()), credits, attempt_age_max }
    }

    pub fn routes(self, router: &mut Router) {
        let steps = Arc::clone(&self.steps);
        router.route(move |AttemptProbe { number }| {
            ready(Ok(steps.progress.lock().is_made_by(number, steps.shards.clock.now())))
        });
        let shared = Arc::new(self);
        let transactions = Arc::clone(&shared);
        router.route_command(move |request: Transact, envelope| {
            let transactions = Arc::clone(&transactions);
            async move {
                let outcome = transactions.transact(request, envelope).await;
                transactions.steps.counters.lock().transactions.count(&outcome);
                outcome
            }
        });
        router.route_command(move |request: GetSnapshot, envelope| {
            let transactions = Arc::clone(&shared);
            async move {
                let outcome = transactions.get_snapshot(request, envelope).await;
                transactions.steps.counters.lock().snapshots.count(&outcome);
                outcome
            }
        });
    }

    async fn transact(self: &Arc<Self>, request: Transact, envelope: Envelope) -> Result<Transacted, RequestError> {
        let admitted = self.admit(request.items, envelope).await?;
        let committed = self.commit(admitted, request.request, Transaction::new).await?;
        Ok(Transacted { items: committed.results })
    }

    async fn get_snapshot(
        self: &Arc<Self>,
        request: GetSnapshot,
        envelope: Envelope,
    ) -> Result<GotSnapshot, RequestError> {
        let admitted = self.admit(Plan::items_of(request), envelope).await?;
        let plan = admitted.plan.clone();
        let states = match self.read_until_stable(&admitted).await? {
            Some(states) => states,
            None => {
                let request = RequestId::new(self.entropy.lock().next_u128());
                let Committed { results, values } = self.commit(admitted, request, Transaction::reading).await?;
                values.into_iter().zip(results).map(|(value, result)| (value, result.version)).collect()
            }
        };
        Ok(GotSnapshot { items: SnapshotRead::replies(&plan, states, &self.secret) })
    }

    /// The value and the version of each key; `None` if the keys keep changing.
    async fn read_until_stable(
        &self,
        admitted: &Admitted,
    ) -> Result<Option<Vec<(Option<Sibling>, u64)>>, RequestError> {
        let (shards, mut read) = (&self.steps.shards, SnapshotRead::new(self.attempt_age_max));
        loop {
            let began = shards.clock.now();
            let gets = SnapshotRead::gets(&admitted.plan).into_iter().map(KeyRequest::Get).collect();
            let mut round = Vec::with_capacity(admitted.plan.items.len());
            for reply in shards.ask_all(gets, admitted.deadline, Some(&admitted.held)).await {
                round.push(reply?.into_got().map_err(RequestError::bad_reply)?);
            }
            // The gets name their buckets, and a truncation between two of them would go unnoticed.
            if admitted.plan.items.iter().any(|planned| shards.ring.read().is_deleted(planned.bucket.id)) {
                return Err(RequestError::overloaded());
            }
            match read.compare(round, began, shards.clock.now())? {
                Compared::Snapshot(states) => return Ok(Some(states)),
                Compared::ReadAgain => {}
                Compared::TakeIntents => return Ok(None),
            }
        }
    }

    async fn admit(&self, items: Vec<TransactItem>, envelope: Envelope) -> Result<Admitted, RequestError> {
        let shards = &self.steps.shards;
        // End before the handler's timeout, whose error could not say whether a commit was sent.
        let deadline = shards.clock.now().after(envelope.wait - envelope.wait / 10);
        let principal = envelope.authority.map_or(Principal::Anonymous, |authority| authority.principal);
        Plan::check_len(items.len())?;
        for item in &items {
            let kind = if item.action == ItemAction::Check { Get::KIND } else { Put::KIND };
            self.auth.authorize_principal(&principal, kind, Some(&item.bucket))?;
        }
        let knows_all = |ring: &Ring| items.iter().all(|item| ring.bucket(&item.bucket).is_ok());
        let ring = shards.unknown.buckets.ring_with(knows_all).await?;
        let bytes = items.iter().map(TransactItem::bytes).sum();
        let plan = Plan::new(&ring, items)?;
        let credits = Arc::clone(&self.credits).try_acquire_many_owned(plan.items.len() as u32 + 1);
        let credits = credits.map_err(|_| RequestError::overloaded())?;
        // The task keeps the items after its client has left.
        let held = Arc::new(envelope.account.unwrap_or_default().hold(bytes));
        let mut tokens = BTreeMap::new();
        for planned in &plan.items {
            tokens.entry(planned.bucket.id).or_insert((&planned.bucket, 0)).1 += 1;
        }
        for (bucket, count) in tokens.into_values() {
            shards.meter.take_tokens(bucket, count, shards.clock.now())?;
        }
        Ok(Admitted { plan, principal, deadline, held, _credits: credits })
    }

    /// Runs a transaction in a task that outlives the request, since intents must be resolved whatever its client does.
    async fn commit(
        self: &Arc<Self>,
        admitted: Admitted,
        request: RequestId,
        new: fn(Plan, KeyAddress, AttemptId) -> Transaction,
    ) -> Result<Committed, RequestError> {
        let node = self.steps.shards.node;
        let record = KeyAddress {
            bucket: self.record_bucket(&admitted).await?,
            key: Plan::record_key(&admitted.principal, request),
        };
        let attempt = AttemptId { coordinator: node, number: self.entropy.lock().next_u64() };
        let Admitted { plan, deadline, held, _credits: credits, .. } = admitted;
        let transaction = new(plan, record, attempt);
        let steps = Arc::clone(&self.steps);
        let (sender, reply) = oneshot::channel();
        actix_rt::spawn(async move {
            run(&steps, transaction, deadline, held, sender).await;
            drop(credits);
        });
        reply.await.unwrap_or(Err(RequestError::Restarted { node }))
    }

    /// The id of the bucket for the transaction record, which the first transaction of a keyspace creates.
    async fn record_bucket(&self, admitted: &Admitted) -> Result<BucketId, RequestError> {
        let (shards, bucket) = (&self.steps.shards, admitted.plan.record_bucket());
        if let Ok(known) = shards.ring.read().bucket(&bucket.name) {
            return Ok(known.id);
        }
        let (name, wait) = (bucket.name.clone(), admitted.deadline.since(shards.clock.now()));
        match self.peers.call_within(shards.node, BucketCreate { bucket, request: 0 }, wait).await {
            Ok(created) => Ok(created.bucket.id),
            Err(error) => {
                let cause = format!("the bucket {name} for its record could not be created: {error}");
                Err(RequestError::TransactionAborted { cause })
            }
        }
    }
}

async fn run(
    steps: &Steps,
    mut transaction: Transaction,
    deadline: Moment,
    held: Arc<Reservation>,
    client: oneshot::Sender<Result<Committed, RequestError>>,
) {
    let mut shown = Shown { steps, attempt: transaction.attempt().number };
    let outcome = loop {
        if shown.attempt != transaction.attempt().number {
            shown = Shown { steps, attempt: transaction.attempt().number };
        }
        shown.note_progress();
        let replies = steps.send(&transaction.steps(), deadline, Some(&held)).await;
        if let Some(outcome) = transaction.advance(replies) {
            break outcome;
        }
    };
    // The client may have left.
    let _ = client.send(outcome);
    drop(held);
    steps.counters.lock().restarts += transaction.restarts();
    if let Some(resolution) = transaction.into_resolution() {
        shown.note_progress();
        let deadline = steps.shards.clock.now().after(CLEANUP_TIME);
        if let Err(error) = steps.resolve(resolution, deadline, || shown.note_progress()).await {
            tracing::debug!(%error, "a transaction has left intents for others to resolve");
        }
    }
}
