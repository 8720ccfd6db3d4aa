//! Runs commands on several keys, and the scripts that a proposer declines, as one transaction (REDIS.md, "Atomicity").
//!
//! ```text
//!   run the commands ─► lacks a key ─► read a snapshot of the needed keys ─┐
//!      ▲      └─► commit, if no needed key has changed ─► a key has changed ┤
//!      └────────────────────────────────────────────────────────────────────┘
//! ```

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketKey, GetSnapshot, ItemAction, PlannedUpdate, RequestError, Sibling, Transact, TransactItem,
};
use cartwheel::redis::{Batch, Environment, Failure, Keys, Reply, Watched, retries};
use cartwheel::version::RequestId;
use tokio::time::sleep;

use crate::database::{Database, RETRY_PAUSE, TOO_LATE};
use crate::{errors, unsupported};

const CONTENDED: &str = "TRYAGAIN other clients have kept changing the keys of this transaction until its time was up";

pub struct Committed {
    /// One reply for each command.
    pub replies: Vec<Reply>,
    /// The keys that the commands have used.
    pub used: Vec<Bytes>,
    pub written: Vec<Bytes>,
}

pub enum NotCommitted {
    /// A watched key has changed.
    Touched,
    /// The commands are over the limits of a transaction, for this cause.
    TooLarge(String),
    Failed(Failure),
}

impl From<Failure> for NotCommitted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

#[derive(Default)]
struct Snapshot {
    /// The value and the version of each key.
    keys: Vec<(Bytes, Option<Sibling>, u64)>,
    /// The request id for which the keys are reserved.
    reserved_for: Option<RequestId>,
}

impl Database<'_> {
    /// Runs the commands of a batch atomically, unless a watched key has changed. Only `INDOUBT` leaves open whether
    /// anything was written.
    pub async fn transact(&self, batch: &Arc<Batch>, watched: Option<&Watched>) -> Result<Committed, NotCommitted> {
        let mut snapshot = Snapshot::default();
        let outcome = self.run_until_committed(batch, watched, &mut snapshot).await;
        self.release(&mut snapshot).await;
        outcome
    }

    async fn run_until_committed(
        &self,
        batch: &Arc<Batch>,
        watched: Option<&Watched>,
        snapshot: &mut Snapshot,
    ) -> Result<Committed, NotCommitted> {
        let mut has_lost_a_race = false;
        let mut environment = self.environment();
        while retries::has_time_to_start(self.remaining_ms()) {
            let (keys, replies) = self.run_on(batch, watched, snapshot, environment).await?;
            // A script may make the names of keys from random numbers or the time, so a run that only adds the keys of
            // the last run has that run's environment.
            let starts_anew = snapshot.keys.is_empty() || keys.is_complete();
            // After a lost race, the overwritten keys are reserved too: a conflict on one would end all reservations.
            let mut wanted = if has_lost_a_race { keys.used() } else { keys.needed() };
            let writes = keys.has_changes();
            if keys.is_complete() {
                let used = keys.used();
                if let Some(written) = self.commit(keys, watched, snapshot).await? {
                    return Ok(Committed { replies, used, written });
                }
                has_lost_a_race = true;
                wanted = used;
            }
            self.release(snapshot).await;
            let update = PlannedUpdate { request: self.gateway.request_id(), has_lost_a_race, last_try_ms: 0 };
            *snapshot = self.snapshot(wanted, (writes || has_lost_a_race).then_some(update)).await?;
            if starts_anew {
                environment.now = self.gateway.time();
            }
        }
        Err(Failure::from(if has_lost_a_race { CONTENDED } else { TOO_LATE }).into())
    }

    /// Runs the commands on a snapshot, which may lack keys.
    async fn run_on(
        &self,
        batch: &Arc<Batch>,
        watched: Option<&Watched>,
        snapshot: &Snapshot,
        environment: Environment,
    ) -> Result<(Keys, Vec<Reply>), NotCommitted> {
        let mut keys = Keys::new(environment, TRANSACTION_KEYS_MAX);
        for (key, value, version) in &snapshot.keys {
            keys.add(key.clone(), value.clone(), *version);
        }
        if watched.is_some_and(|watched| watched.has_changed_in(&mut keys)) {
            return Err(NotCommitted::Touched);
        }
        let batch = Arc::clone(batch);
        let run = self.shared.lua.run(self.caller.principal(), self.deadline, move |interpreter, budget| {
            let mut keys = keys.clone();
            match batch.run(&mut keys, interpreter, budget) {
                Ok(replies) => Ok((keys, replies)),
                // A script may loop only because it has taken a key for missing.
                Err(_) if !keys.is_complete() => Ok((keys, Vec::new())),
                Err(limit) => Err(limit),
            }
        });
        Ok(run.await.inspect_err(|_| self.gateway.count_refused_command("eval"))?)
    }

    /// Stores the changes of a complete run, and returns the written keys; `None` if a key has changed since the snapshot.
    async fn commit(
        &self,
        keys: Keys,
        watched: Option<&Watched>,
        snapshot: &mut Snapshot,
    ) -> Result<Option<Vec<Bytes>>, NotCommitted> {
        if keys.excess.is_some() {
            return Err(NotCommitted::TooLarge(format!(
                "it uses over the {TRANSACTION_KEYS_MAX} keys of a transaction"
            )));
        }
        if keys.is_overworked() {
            return Err(NotCommitted::TooLarge("its replies and its work are over the limit of 32 MiB".to_owned()));
        }
        if let Some(command) = &keys.refused_command {
            self.gateway.count_refused_command(unsupported::label_of(command));
        }
        if !keys.has_changes() {
            return Ok(Some(Vec::new()));
        }
        let near_limit = keys.near_limit();
        let items = keys.into_items(&self.bucket.name);
        let bytes: usize = items.iter().map(TransactItem::bytes).sum();
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(too_many_bytes(bytes as u64));
        }
        let _held = self.caller.account().hold(bytes);
        let request = snapshot.reserved_for.take().unwrap_or_else(|| self.gateway.request_id());
        let transact = Transact { items, request };
        match self.ask_with_retries(&transact).await {
            Ok(_) => {}
            Err(RequestError::TransactionFailed { item, .. }) => {
                let key = transact.items.get(item as usize).map(|item| &item.key);
                let is_watched = watched.is_some_and(|watched| watched.keys().any(|own| Some(own) == key));
                return if is_watched { Err(NotCommitted::Touched) } else { Ok(None) };
            }
            // Deletes must work on any disk, and a disk below its floor takes no transaction record.
            Err(error @ RequestError::DiskFull { .. })
                if !transact.items.iter().any(|item| matches!(item.action, ItemAction::Store { .. })) =>
            {
                return Err(NotCommitted::TooLarge(error.to_string()));
            }
            Err(error) => return Err(errors::of_write(error).into()),
        }
        for (key, len) in near_limit {
            self.note_large_collection(&key, len);
        }
        Ok(Some(
            transact.items.into_iter().filter(|item| item.action != ItemAction::Check).map(|item| item.key).collect(),
        ))
    }

    async fn snapshot(&self, keys: Vec<Bytes>, update: Option<PlannedUpdate>) -> Result<Snapshot, NotCommitted> {
        if !self.exists {
            return Ok(Snapshot { keys: keys.into_iter().map(|key| (key, None, 0)).collect(), reserved_for: None });
        }
        let named = keys.iter().map(|key| BucketKey { bucket: self.bucket.name.clone(), key: key.clone() });
        let read = match self.ask_with_retries(&GetSnapshot { keys: named.collect(), update }).await {
            Ok(read) => read,
            Err(RequestError::AnswerTooLarge { len, .. }) => return Err(too_many_bytes(len)),
            Err(error) => return Err(errors::of_read(error).into()),
        };
        let mut snapshot = Snapshot::default();
        if let Some(update) = update
            && read.is_reserved
        {
            snapshot.reserved_for = Some(update.request);
        }
        let mut bytes = 0;
        for (key, mut got) in keys.into_iter().zip(read.items) {
            bytes += got.values.first().map_or(0, |value| value.value.len());
            snapshot.keys.push((key, got.values.pop(), got.version.unwrap_or(0)));
        }
        self.held.set(self.held.bytes().max(bytes));
        Ok(snapshot)
    }

    /// Ends the reservations of a snapshot that no commit has used. After a failure, they end a little later.
    async fn release(&self, snapshot: &mut Snapshot) {
        let Some(request) = snapshot.reserved_for.take() else {
            return;
        };
        let mut items = Vec::with_capacity(snapshot.keys.len());
        for (key, ..) in &snapshot.keys {
            let (bucket, key) = (self.bucket.name.clone(), key.clone());
            items.push(TransactItem { bucket, key, condition: None, action: ItemAction::Check, expiry: None });
        }
        let _ = self.gateway.ask(self.caller, &Transact { items, request }, self.remaining_ms()).await;
    }

    /// Repeats a request that has had no effect, and may succeed a moment later.
    async fn ask_with_retries<M: Message>(&self, request: &M) -> Result<M::Reply, RequestError> {
        loop {
            match self.gateway.ask(self.caller, request, self.remaining_ms()).await {
                Err(error)
                    if retries::may_pass(&error, M::KIND == Transact::KIND)
                        && retries::has_time_to_retry(self.remaining_ms()) =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }
}

fn too_many_bytes(bytes: u64) -> NotCommitted {
    NotCommitted::TooLarge(format!("{bytes} bytes are over the limit of {TRANSACTION_BYTES_MAX} for a transaction"))
}
