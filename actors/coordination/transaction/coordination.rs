//! Coordinates the transactions and snapshot reads of this node's clients, each in a task of its own.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::admission::usage::{ExpectedLen, Pieces};
use cartwheel::consensus::messages::transaction::{AttemptId, AttemptProbe, IntentOwner, KeyAddress};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::transaction::{self, Committed, Compared, ContendedKeys, Plan, SnapshotRead, Transaction};
use cartwheel::entropy::Entropy;
use cartwheel::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_IN_FLIGHT_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{
    Get, GetSnapshot, Got, GotSnapshot, ItemFailure, PlannedUpdate, Put, RequestError, Sibling, Transact, TransactItem,
    Transacted,
};
use cartwheel::node::ClusterId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Principal;
use cartwheel::time::Moment;
use cartwheel::version::{ContextSecret, RequestId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::steps::Steps;
use crate::auth::Authenticator;
use crate::bridge::{Envelope, Router};
use crate::runtime::{EntropySource, Locked, Reservation};

/// The time for the steps after the reply. A resolver settles the intents that remain.
const CLEANUP_TIME: Duration = Duration::from_secs(5);

pub struct Transactions {
    steps: Arc<Steps>,
    auth: Arc<Authenticator>,
    cluster: ClusterId,
    secret: ContextSecret,
    entropy: Locked<Box<dyn Entropy + Send>>,
    contended: Locked<ContendedKeys>,
    /// One credit for each key of a transaction, until its intents are resolved.
    credits: Arc<Semaphore>,
    /// The age from which a node refuses a write: a third of the grace period of tombstone GC.
    attempt_age_max: Duration,
}

pub struct TransactionOutcome {
    pub committed: Result<Committed, RequestError>,
    /// See [`Transaction::take_item_replies`].
    pub item_replies: Vec<(usize, Bytes)>,
}

impl From<RequestError> for TransactionOutcome {
    fn from(error: RequestError) -> Self {
        Self { committed: Err(error), item_replies: Vec::new() }
    }
}

/// A request that has passed its checks.
struct Admitted {
    plan: Plan,
    principal: Principal,
    deadline: Moment,
    held: Arc<Reservation>,
    /// Shared with the key locks of a snapshot read: requests that waited for more credits could block each other.
    credits: Arc<OwnedSemaphorePermit>,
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
        auth: Arc<Authenticator>,
        cluster: ClusterId,
        secret: ContextSecret,
        entropy: &dyn EntropySource,
        attempt_age_max: Duration,
    ) -> Self {
        let credits = Arc::new(Semaphore::new(TRANSACTION_KEYS_IN_FLIGHT_MAX));
        let entropy = Locked::new(entropy.fork());
        Self { steps, auth, cluster, secret, entropy, contended: Locked::default(), credits, attempt_age_max }
    }

    pub fn routes(self: &Arc<Self>, router: &mut Router) {
        let steps = Arc::clone(&self.steps);
        router.route(move |AttemptProbe { number }| {
            ready(Ok(steps.progress.lock().is_made_by(number, steps.shards.clock.now())))
        });
        let shared = Arc::clone(self);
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
        let keys = Vec::from_iter(admitted.plan.items.iter().map(|planned| planned.address()));
        let outcome = self.commit(admitted, request.request, Transaction::new).await.committed;
        if let Err(RequestError::TransactionFailed { item, failure: ItemFailure::ConditionFailed { .. } }) = &outcome
            && let Some(key) = keys.get(*item as usize)
        {
            self.contended.lock().note(key, self.steps.shards.clock.now());
        }
        Ok(Transacted { items: outcome?.results })
    }

    /// Runs a transaction on the items of tables. See [`Plan::canonical_digest`].
    pub async fn transact_items(
        self: &Arc<Self>,
        request: Transact,
        canonical_digest: Option<u64>,
        envelope: Envelope,
    ) -> TransactionOutcome {
        let outcome = match self.admit(request.items, envelope).await {
            Ok(mut admitted) => {
                admitted.plan.canonical_digest = canonical_digest.unwrap_or(admitted.plan.canonical_digest);
                self.commit(admitted, request.request, Transaction::new).await
            }
            Err(error) => error.into(),
        };
        self.steps.counters.lock().transactions.count(&outcome.committed);
        outcome
    }

    async fn get_snapshot(
        self: &Arc<Self>,
        GetSnapshot { keys, mut update }: GetSnapshot,
        envelope: Envelope,
    ) -> Result<GotSnapshot, RequestError> {
        let admitted = self.admit(Plan::items_of(keys), envelope).await?;
        let plan = admitted.plan.clone();
        // A client that may not write gets no key locks, which would hold up writers.
        if update.is_some() && !self.may_write(&admitted) {
            update = None;
        }
        let is_contended = |update: PlannedUpdate| {
            update.has_lost_a_race || self.contended.lock().has_key_of(&plan, self.steps.shards.clock.now())
        };
        let mut states = None;
        if !update.is_some_and(is_contended) {
            states = self.read_until_stable(&admitted).await?;
        }
        let mut locked = None;
        if states.is_none()
            && let Some(update) = update
        {
            locked = Some(self.lock_keys(&admitted, update).await?);
            states = self.read_until_stable(&admitted).await?;
        }
        let is_reserved = locked.is_some() && states.is_some();
        if let Some(has_read) = locked
            && is_reserved
        {
            let _ = has_read.send(());
        }
        let states = match states {
            Some(states) => states,
            None => {
                let request = RequestId::new(self.entropy.lock().next_u128());
                let Committed { results, values } =
                    self.commit(admitted, request, Transaction::reading).await.committed?;
                values.into_iter().zip(results).map(|(value, result)| (value, result.version)).collect()
            }
        };
        Ok(GotSnapshot { items: SnapshotRead::replies(&plan, states, &self.secret), is_reserved })
    }

    fn may_write(&self, Admitted { plan, principal, .. }: &Admitted) -> bool {
        let mut buckets = plan.items.iter().map(|planned| &planned.bucket.name);
        buckets.all(|bucket| self.auth.authorize_principal(principal, Put::KIND, Some(bucket)).is_ok())
    }

    /// Locks the keys for a planned transaction, in a task that also releases them. A send on the returned channel
    /// starts the client's time to commit; dropping the channel releases the keys at once.
    async fn lock_keys(&self, admitted: &Admitted, update: PlannedUpdate) -> Result<oneshot::Sender<()>, RequestError> {
        let owner = self.new_owner(admitted, update.request)?;
        let time = transaction::KeyLocks::time(update.last_try_ms);
        let credits = Arc::clone(&admitted.credits);
        let (steps, deadline, attempt) = (Arc::clone(&self.steps), admitted.deadline, owner.attempt.number);
        let locks = transaction::KeyLocks::new(&admitted.plan, owner);
        let (sender, reply) = oneshot::channel();
        actix_rt::spawn(async move {
            hold(Shown { steps: &steps, attempt }, locks, time, deadline, sender).await;
            drop(credits);
        });
        reply.await.unwrap_or(Err(RequestError::Restarted { node: self.steps.shards.node }))
    }

    /// The value and the version of each key; `None` if the keys keep changing.
    async fn read_until_stable(
        &self,
        admitted: &Admitted,
    ) -> Result<Option<Vec<(Option<Sibling>, u64)>>, RequestError> {
        let (shards, mut read) = (&self.steps.shards, SnapshotRead::new(self.attempt_age_max));
        loop {
            let began = shards.clock.now();
            let round = self.read_round(admitted).await?;
            // The gets name their buckets, and a truncation between two of them would go unnoticed.
            for planned in &admitted.plan.items {
                shards.ring.read().check_not_deleted(&planned.bucket)?;
            }
            match read.compare(round, began, shards.clock.now())? {
                Compared::Snapshot(states) => return Ok(Some(states)),
                Compared::ReadAgain => {}
                Compared::TakeIntents => return Ok(None),
            }
        }
    }

    /// Gets all keys. Large values are read in pieces, so that a snapshot that is too large fails before it has them all.
    async fn read_round(&self, Admitted { plan, deadline, held, .. }: &Admitted) -> Result<Vec<Got>, RequestError> {
        let (shards, mut round) = (&self.steps.shards, Vec::with_capacity(plan.items.len()));
        let mut gets = SnapshotRead::gets(plan).into_iter().map(KeyRequest::Get);
        while round.len() < plan.items.len() {
            let lens = plan.items[round.len()..].iter().map(|planned| {
                ExpectedLen::Large(shards.large_records.len_of(planned.bucket.id, &planned.item.key).unwrap_or(0))
            });
            let piece = Pieces::default().next(lens, TRANSACTION_BYTES_MAX);
            let mut outcome = Ok(());
            for reply in shards.ask_all(gets.by_ref().take(piece.keys).collect(), *deadline, Some(held)).await {
                match reply {
                    Ok(reply) => round.push(reply.into_got().map_err(RequestError::bad_reply)?),
                    Err(error) => outcome = outcome.and(Err(error)),
                }
            }
            // The length comes first: a retry can't cure it, and it may be why a get has found no memory.
            SnapshotRead::check_len(&round).and(outcome)?;
        }
        Ok(round)
    }

    async fn admit(&self, items: Vec<TransactItem>, envelope: Envelope) -> Result<Admitted, RequestError> {
        let shards = &self.steps.shards;
        // End before the handler's timeout, whose error could not say whether a commit was sent.
        let deadline = shards.clock.now().after(envelope.wait - envelope.wait / 10);
        if let Some(first) = items.first() {
            envelope.trace.name(&first.bucket, Some(&first.key));
            envelope.trace.count(|costs| costs.records += items.len() as u64);
        }
        let principal = envelope.authority.map_or(Principal::Anonymous, |authority| authority.principal);
        Plan::check_len(items.len())?;
        for item in &items {
            let kind = if item.action.is_check() { Get::KIND } else { Put::KIND };
            self.auth.authorize_principal(&principal, kind, Some(&item.bucket))?;
        }
        let knows_all = |ring: &Ring| items.iter().all(|item| ring.bucket(&item.bucket).is_ok());
        let ring = shards.unknown.buckets.ring_with(knows_all).await?;
        let bytes = items.iter().map(TransactItem::bytes).sum();
        let plan = Plan::new(&ring, items)?;
        // The task keeps the items after its client has left.
        let held = Arc::new(envelope.account.unwrap_or_default().hold(bytes));
        let credits = Arc::new(take_credits(&self.credits, plan.items.len() + 1, envelope.wait / 4).await?);
        let mut tokens = BTreeMap::new();
        for planned in &plan.items {
            tokens.entry(planned.bucket.id).or_insert((&planned.bucket, 0)).1 += 1;
        }
        for (bucket, count) in tokens.into_values() {
            shards.meter.take_tokens(bucket, count, shards.clock.now())?;
        }
        Ok(Admitted { plan, principal, deadline, held, credits })
    }

    /// Runs a transaction in a task that outlives the request, since intents must be resolved whatever its client does.
    async fn commit(
        self: &Arc<Self>,
        admitted: Admitted,
        request: RequestId,
        new: fn(Plan, KeyAddress, AttemptId) -> Transaction,
    ) -> TransactionOutcome {
        let node = self.steps.shards.node;
        let IntentOwner { record, attempt } = match self.new_owner(&admitted, request) {
            Ok(owner) => owner,
            Err(error) => return error.into(),
        };
        let Admitted { plan, deadline, held, credits, .. } = admitted;
        let transaction = new(plan, record, attempt);
        let steps = Arc::clone(&self.steps);
        let (sender, reply) = oneshot::channel();
        actix_rt::spawn(async move {
            run(&steps, transaction, deadline, held, sender).await;
            drop(credits);
        });
        reply.await.unwrap_or(RequestError::Restarted { node }.into())
    }

    /// The transaction record of a request, with a new attempt.
    fn new_owner(&self, admitted: &Admitted, request: RequestId) -> Result<IntentOwner, RequestError> {
        let bucket = self.steps.shards.ring.read().bucket(&admitted.plan.record_bucket().name)?.id;
        let record = KeyAddress { bucket, key: Plan::record_key(&admitted.principal, request) };
        let number = admitted.plan.attempt_number(self.cluster, &record, self.entropy.lock().next_u64() as u32);
        let attempt = AttemptId { coordinator: self.steps.shards.node, number };
        Ok(IntentOwner { record, attempt })
    }
}

/// Waits for credits in the order of arrival, so that narrow transactions can't starve a wide one.
async fn take_credits(
    credits: &Arc<Semaphore>,
    count: usize,
    wait: Duration,
) -> Result<OwnedSemaphorePermit, RequestError> {
    match tokio::time::timeout(wait, Arc::clone(credits).acquire_many_owned(count as u32)).await {
        Ok(Ok(taken)) => Ok(taken),
        _ => Err(RequestError::overloaded()),
    }
}

async fn run(
    steps: &Steps,
    mut transaction: Transaction,
    deadline: Moment,
    held: Arc<Reservation>,
    client: oneshot::Sender<TransactionOutcome>,
) {
    let mut shown = Shown { steps, attempt: transaction.attempt().number };
    let mut shown_locks: Option<Shown<'_>> = None;
    let outcome = loop {
        if shown.attempt != transaction.attempt().number {
            shown = Shown { steps, attempt: transaction.attempt().number };
            shown_locks = transaction.lock_attempt().map(|attempt| Shown { steps, attempt: attempt.number });
        }
        shown.note_progress();
        if let Some(shown_locks) = &shown_locks {
            shown_locks.note_progress();
        }
        let replies = steps.send(&transaction.steps(), deadline, Some(&held)).await;
        if let Some(outcome) = transaction.advance(replies) {
            break outcome;
        }
    };
    // The client may have left.
    let _ = client.send(TransactionOutcome { committed: outcome, item_replies: transaction.take_item_replies() });
    drop(held);
    steps.counters.lock().restarts += transaction.restarts();
    drop(shown_locks);
    let (releases, deadline) = (transaction.lock_releases(), steps.shards.clock.now().after(CLEANUP_TIME));
    let release = async {
        if !releases.is_empty() {
            // A resolver removes the key locks that remain.
            steps.send(&releases, deadline, None).await;
        }
    };
    let resolve = async {
        if let Some(resolution) = transaction.into_resolution() {
            shown.note_progress();
            if let Err(error) = steps.resolve(resolution, deadline, || shown.note_progress()).await {
                tracing::debug!(%error, "a transaction has left intents for others to resolve");
            }
        }
    };
    // A key without a quorum must not use up the time of the others. Any order is safe: the key locks have an attempt of
    // their own, and a `Resolve` removes only an intent of its attempt.
    futures::future::join(release, resolve).await;
}

/// Takes the key locks, and releases them once the snapshot was read and the client has had its time.
async fn hold(
    shown: Shown<'_>,
    mut locks: transaction::KeyLocks,
    time: Duration,
    deadline: Moment,
    reader: oneshot::Sender<Result<oneshot::Sender<()>, RequestError>>,
) {
    let mut failure = None;
    while failure.is_none() && !locks.are_all_locked() {
        shown.note_progress();
        failure = locks.advance(shown.steps.send(&locks.steps(), deadline, None).await).err();
    }
    shown.note_progress();
    match failure {
        Some(error) => _ = reader.send(Err(error)),
        None => {
            let (reading, has_read) = oneshot::channel();
            if reader.send(Ok(reading)).is_ok() && has_read.await.is_ok() {
                shown.note_progress();
                tokio::time::sleep(time).await;
            }
        }
    }
    let steps = shown.steps;
    drop(shown);
    // A resolver removes the key locks that remain.
    steps.send(&locks.releases(), steps.shards.clock.now().after(CLEANUP_TIME), None).await;
}

#[cfg(test)]
mod tests {
    use futures::future::join3;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_narrow_transaction_takes_no_credits_while_a_wide_one_waits_for_them() {
        let (credits, second) = (Arc::new(Semaphore::new(10)), Duration::from_secs(1));
        let running = take_credits(&credits, 5, second).await.unwrap();
        let end = async {
            tokio::time::sleep(2 * second).await;
            drop(running);
        };
        let (wide, narrow, ()) =
            join3(take_credits(&credits, 10, 3 * second), take_credits(&credits, 1, second), end).await;
        assert!(wide.is_ok());
        assert_eq!(narrow.unwrap_err(), RequestError::overloaded());
    }
}
