//! The requests of a transaction: its snapshot reads, its reservations and its commit.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketKey, GetSnapshot, ItemAction, PlannedUpdate, RequestError, Sibling, Transact, TransactItem,
};
use cartwheel::transaction::Reservation;
use cartwheel::version::RequestId;
use cartwheel_redis::{Keys, retries};
use tokio::time::{Instant, sleep};

use crate::commit_queue::NotCommitted;
use crate::database::{Database, RETRY_PAUSE};
use cartwheel_redis::errors;

use crate::unsupported;

#[derive(Default)]
pub struct Snapshot {
    /// The value and the version of each key.
    pub keys: Vec<(Bytes, Option<Sibling>, u64)>,
    reserved: Option<Reserved>,
}

struct Reserved {
    request: RequestId,
    keys: Vec<Bytes>,
    until: Instant,
}

impl Snapshot {
    pub fn is_reserved(&self) -> bool {
        self.reserved.as_ref().is_some_and(|reserved| Instant::now() < reserved.until)
    }
}

pub enum Commit {
    Written(Arc<[Bytes]>),
    /// This key has changed since the snapshot.
    Lost(Bytes),
}

impl Database<'_> {
    /// Stores the changes of a complete run.
    pub async fn commit(&self, keys: Keys, snapshot: &mut Snapshot) -> Result<Commit, NotCommitted> {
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
        let writes = keys.has_changes();
        // With a reservation the keys were read at several instants, so even a run without writes needs its conditions.
        if !writes && snapshot.reserved.is_none() {
            return Ok(Commit::Written(Arc::default()));
        }
        let near_limit = keys.near_limit();
        let mut items = keys.into_items(&self.bucket.name);
        // The last run may not have used a reserved key.
        for key in snapshot.reserved.iter().flat_map(|reserved| &reserved.keys) {
            if items.len() < TRANSACTION_KEYS_MAX && items.iter().all(|item| item.key != key) {
                items.push(self.releasing(key.clone()));
            }
        }
        let bytes: usize = items.iter().map(TransactItem::bytes).sum();
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(too_many_bytes(bytes as u64));
        }
        let _held = self.caller.account().hold(bytes);
        let request = match &snapshot.reserved {
            Some(reserved) => reserved.request,
            None => self.gateway.request_id(),
        };
        let transact = Transact { items, request };
        let outcome = self.ask_with_retries(&transact).await;
        // A commit that was refused has not ended the reservations.
        match &outcome {
            Ok(_) | Err(RequestError::TransactionFailed { .. }) => snapshot.reserved = None,
            Err(error) if error.leaves_the_outcome_open() => snapshot.reserved = None,
            Err(_) => {}
        }
        match outcome {
            Ok(_) => {}
            Err(RequestError::TransactionFailed { item, .. }) => {
                let key = transact.items.get(item as usize).map(|item| item.key.clone());
                return Ok(Commit::Lost(key.unwrap_or_default()));
            }
            Err(error) if !writes => return Err(errors::of_read(error).into()),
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
        let written = transact.items.into_iter().filter(|item| item.action != ItemAction::Check);
        Ok(Commit::Written(written.map(|item| item.key).collect()))
    }

    /// Replaces the keys of a snapshot. Without an `update`, its reservations stay.
    pub async fn read(
        &self,
        snapshot: &mut Snapshot,
        keys: Vec<Bytes>,
        update: Option<PlannedUpdate>,
    ) -> Result<(), NotCommitted> {
        if !self.exists {
            snapshot.keys = keys.into_iter().map(|key| (key, None, 0)).collect();
            return Ok(());
        }
        let named = keys.iter().map(|key| BucketKey { bucket: self.bucket.name.clone(), key: key.clone() });
        let read = match self.ask_with_retries(&GetSnapshot { keys: named.collect(), update }).await {
            Ok(read) => read,
            Err(RequestError::AnswerTooLarge { len, .. }) => return Err(too_many_bytes(len)),
            Err(error) => return Err(errors::of_read(error).into()),
        };
        snapshot.keys.clear();
        if let Some(update) = update
            && read.is_reserved
        {
            let until = Instant::now() + Reservation::time(update.last_try_ms);
            snapshot.reserved = Some(Reserved { request: update.request, keys: keys.clone(), until });
        }
        for (key, mut got) in keys.into_iter().zip(read.items) {
            snapshot.keys.push((key, got.values.pop(), got.version.unwrap_or(0)));
        }
        self.hold(snapshot);
        Ok(())
    }

    /// Reads keys without a new reservation, and keeps the values of the reserved ones. A snapshot of busy keys takes
    /// intents, which would wait for the transaction's own reservations.
    pub async fn read_unreserved(&self, snapshot: &mut Snapshot, mut keys: Vec<Bytes>) -> Result<(), NotCommitted> {
        let mut kept = std::mem::take(&mut snapshot.keys);
        kept.retain(|(key, ..)| {
            keys.contains(key) && snapshot.reserved.as_ref().is_some_and(|reserved| reserved.keys.contains(key))
        });
        keys.retain(|key| kept.iter().all(|(known, ..)| known != key));
        if !keys.is_empty() {
            self.read(snapshot, keys, None).await?;
        }
        snapshot.keys.extend(kept);
        self.hold(snapshot);
        Ok(())
    }

    fn hold(&self, snapshot: &Snapshot) {
        let bytes = snapshot.keys.iter().flat_map(|(_, value, _)| value).map(|sibling| sibling.value.len()).sum();
        self.held.set(self.held.bytes().max(bytes));
    }

    /// Ends the reservations of a snapshot that no commit has used. After a failure, they end a little later.
    pub async fn release(&self, snapshot: &mut Snapshot) {
        if let Some(Reserved { request, keys, .. }) = snapshot.reserved.take() {
            let items = keys.into_iter().map(|key| self.releasing(key)).collect();
            let _ = self.gateway.ask(self.caller, &Transact { items, request }, self.remaining_ms()).await;
        }
    }

    fn releasing(&self, key: Bytes) -> TransactItem {
        TransactItem { bucket: self.bucket.name.clone(), key, condition: None, action: ItemAction::Check, expiry: None }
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
