//! The writes of items, alone or in a transaction, with their index entries.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::consensus::register::{EntryChanges, ItemReply};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::transaction::Plan;
use cartwheel::key::BucketId;
use cartwheel::limits::TRANSACTION_BYTES_MAX;
use cartwheel::message::client::{
    ClientReply, ErrorKind, ItemAction, Operation, Put, RequestError, Transact, TransactItem,
};
use cartwheel::version::RequestId;
use cartwheel_actors::TransactionOutcome;
use cartwheel_actors::runtime::retry;
use cartwheel_dynamodb_api::{Table, Transacted};
use cartwheel_items::{Item, ItemWrite, MAX_ITEM_BYTES, WriteOutcome};
use futures::future::{join, join_all};
use ring::digest::{SHA256, digest};
use tokio::time::timeout;

use crate::errors::undecodable;
use crate::index_entries::{Entry, IndexEntries, decoded};
use crate::invocation::Invocation;
use crate::keys::item_key;
use crate::retries;
use crate::rules::ItemOutcome;
use crate::session::{DEFAULT_TIMEOUT, Session};
use crate::tables::schema_of;

/// How long a reply waits for index entries. The indexer writes those that are left.
const ENTRIES_TIME: Duration = Duration::from_secs(1);

/// The items that are read at once for their sizes: at most 20 MiB.
const SIZES_AT_ONCE: usize = 50;

type Writes<'a> = &'a [(&'a Table, ItemWrite)];

/// The key of an item. An invalid item gets the empty key, which the cluster refuses.
pub fn key_of(table: &Table, item: &Item) -> Bytes {
    item_key(&table.schema, item).unwrap_or_default()
}

pub async fn write(
    session: &Session<'_>,
    writes: Writes<'_>,
    invocation: Invocation,
) -> Vec<Result<WriteOutcome, RequestError>> {
    let mut puts = Vec::with_capacity(writes.len());
    for (table, write) in writes {
        let operation = Operation::WriteItem { write: write.encode().into(), is_retry: invocation.is_retry };
        let put = session.put(&table.name, key_of(table, write.key()), operation);
        // All attempts of an SDK's call share this id, by which the item recognizes a retry at any node.
        puts.push(KeyRequest::Put(Put { request: invocation.request, ..put }));
    }
    let mut updates = IndexUpdates::default();
    let mut outcome_of = |(table, write): &(&Table, ItemWrite), reply: Result<ClientReply, RequestError>| {
        let done = reply?.into_put().map_err(RequestError::bad_reply)?;
        let (outcome, entries) = parsed(table, &done.replies.unwrap_or_default())?;
        updates.note(table, write, entries, done.version.unwrap_or(0));
        Ok(outcome)
    };
    let outcomes = writes.iter().zip(session.send(puts).await).map(|(write, reply)| outcome_of(write, reply)).collect();
    updates.apply(session).await;
    outcomes
}

fn parsed(table: &Table, reply: &[u8]) -> Result<(WriteOutcome, Option<EntryChanges>), RequestError> {
    let ItemReply { outcome, entries } = ItemReply::decode(reply).ok_or_else(|| undecodable("the reply to a write"))?;
    match ItemOutcome::of_write(&outcome) {
        Some(ItemOutcome::Written(outcome)) => Ok((outcome, entries)),
        Some(ItemOutcome::Misfit) => Err(RequestError::UnknownBucket { name: table.name.clone() }),
        Some(ItemOutcome::ExpiryDerived(_)) | None => Err(undecodable("the outcome of a write")),
    }
}

/// The request id of a transaction with a client token. The hash is cryptographic: end users may choose the tokens.
pub fn request_of_token(token: &str) -> RequestId {
    RequestId(digest(&SHA256, token.as_bytes()).as_ref().first_chunk().copied().unwrap_or_default())
}

pub async fn transact(
    session: &Session<'_>,
    writes: Writes<'_>,
    request: RequestId,
    canonical_digest: Option<u64>,
) -> Result<Transacted, RequestError> {
    let mut items = Vec::with_capacity(writes.len());
    for (table, write) in writes {
        items.push(TransactItem {
            bucket: table.name.clone(),
            key: key_of(table, write.key()),
            condition: None,
            action: ItemAction::WriteItem { write: write.encode().into(), is_check: write.is_check() },
            expiry: None,
        });
    }
    let transact = Transact { items, request };
    check_stored_bytes(session, &transact).await?;
    let TransactionOutcome { committed, item_replies } = decide(session, transact, canonical_digest).await;
    // A retry that is answered from the transaction record prepares no item, and so has no replies.
    let is_replayed = item_replies.is_empty();
    let mut outcomes = vec![None; writes.len()];
    let mut entries = vec![None; writes.len()];
    for (index, reply) in item_replies {
        let (outcome, changes) = parsed(writes[index].0, &reply)?;
        outcomes[index] = Some(outcome);
        entries[index] = changes;
    }
    match committed {
        Ok(committed) => {
            let mut updates = IndexUpdates::default();
            for (((table, write), changes), result) in writes.iter().zip(entries).zip(committed.results) {
                updates.note(table, write, changes, result.version);
            }
            updates.apply(session).await;
            Ok(if is_replayed {
                Transacted::Replayed
            } else {
                Transacted::Committed(outcomes.into_iter().flatten().collect())
            })
        }
        Err(RequestError::TransactionFailed { item, .. }) => {
            Ok(Transacted::Cancelled(reasons(session, writes, outcomes, item as usize).await?))
        }
        Err(RequestError::RequestIdReused) => Ok(Transacted::TokenReused),
        Err(RequestError::RetryTooLate) => {
            let message = "the transaction has committed earlier, but a table may have been truncated, deleted or restored since, with or without its writes: read the items before you use a new token";
            Err(RequestError::Other { kind: ErrorKind::OutcomeUnknown, message: message.to_owned() })
        }
        Err(error) => Err(error),
    }
}

/// Refuses a transaction whose stored items are over the limit of a transaction. Each Prepare writes its whole item, so a
/// small request for large items would time out.
async fn check_stored_bytes(session: &Session<'_>, transact: &Transact) -> Result<(), RequestError> {
    // So few items can't exceed the limit, whatever their sizes, so most transactions need no extra read.
    if transact.items.len() * MAX_ITEM_BYTES <= TRANSACTION_BYTES_MAX {
        return Ok(());
    }
    let mut bytes = 0;
    for items in transact.items.chunks(SIZES_AT_ONCE) {
        let keys = items.iter().map(|item| (item.bucket.as_str(), item.key.clone())).collect();
        for got in session.as_node().get_each(keys).await {
            bytes += got?.values.iter().map(|stored| stored.value.len()).sum::<usize>();
        }
        if bytes > TRANSACTION_BYTES_MAX {
            break;
        }
    }
    if bytes <= TRANSACTION_BYTES_MAX {
        return Ok(());
    }
    // A retry gets its first outcome, also if that has made the items large.
    let records = Plan::new(&session.gateway.ring(), transact.items.clone())?.record_bucket();
    let record_key = Plan::record_key(session.caller.principal(), transact.request);
    if !session.as_node().get(&records.name, record_key).await?.values.is_empty() {
        return Ok(());
    }
    let cause =
        format!("its stored items have {bytes} bytes or more, over the limit of {TRANSACTION_BYTES_MAX}: split it");
    Err(RequestError::BadTransaction { cause })
}

/// Sends a transaction until it is decided, or its time is up.
async fn decide(session: &Session<'_>, transact: Transact, digest: Option<u64>) -> TransactionOutcome {
    let mut item_replies = Vec::new();
    let attempt = async || {
        session.check_client()?;
        let outcome = session.gateway.transact_items(&session.caller, transact.clone(), digest, DEFAULT_TIMEOUT).await;
        item_replies = outcome.item_replies;
        outcome.committed
    };
    match retry(retries::POLICY, retries::of_write, attempt).await {
        // The replies of the last attempt say nothing about earlier attempts.
        Err(error) if error.is_ambiguous() => error.into(),
        committed => TransactionOutcome { committed, item_replies },
    }
}

/// The outcome of each write of a cancelled transaction. A write that has none is evaluated against the current item:
/// the transaction record names only the `failed` item, and a contended transaction stops at that item.
async fn reasons(
    session: &Session<'_>,
    writes: Writes<'_>,
    outcomes: Vec<Option<WriteOutcome>>,
    failed: usize,
) -> Result<Vec<WriteOutcome>, RequestError> {
    let mut reasons = Vec::with_capacity(writes.len());
    for ((table, write), outcome) in writes.iter().zip(outcomes) {
        reasons.push(match outcome {
            Some(outcome) => outcome,
            None => {
                let got = session.as_node().get(&table.name, key_of(table, write.key())).await?;
                let item = got.values.first().map(|stored| decoded(&stored.value)).transpose()?;
                write.apply(item.as_ref(), &table.schema).1
            }
        });
    }
    // The item may have changed since it failed, but a cancellation must still name its cause.
    if let Some(reason) = reasons.get_mut(failed)
        && reason.is_done()
    {
        *reason = WriteOutcome::condition_failed();
    }
    Ok(reasons)
}

/// What the writes of one call mean for the global indexes of their tables.
#[derive(Default)]
struct IndexUpdates(BTreeMap<BucketId, IndexUpdate>);

#[derive(Default)]
struct IndexUpdate {
    added: Vec<Entry>,
    removed: Vec<Bytes>,
    /// The items that an earlier attempt has written, whose node may have failed before their entries.
    retried: Vec<Bytes>,
}

impl IndexUpdates {
    fn note(&mut self, table: &Table, write: &ItemWrite, changes: Option<EntryChanges>, version: u64) {
        if !table.schema.has_global_indexes() || write.is_check() {
            return;
        }
        let update = self.0.entry(BucketId(table.id)).or_default();
        match changes {
            Some(EntryChanges { added, removed }) => {
                update.added.extend(added.into_iter().map(|entry| (entry, version)));
                update.removed.extend(removed);
            }
            None => update.retried.push(key_of(table, write.key())),
        }
    }

    /// Writes the new entries and removes the stale ones. Errors are only logged: the indexer repairs the entries.
    async fn apply(self, session: &Session<'_>) {
        if self.0.is_empty() {
            return;
        }
        let all = join_all(self.0.into_iter().map(|(table, update)| update.apply(session, table)));
        for error in timeout(ENTRIES_TIME, all).await.into_iter().flatten().filter_map(Result::err) {
            tracing::debug!(%error, "a write has left its index entries to the indexer");
        }
    }
}

impl IndexUpdate {
    async fn apply(mut self, session: &Session<'_>, table: BucketId) -> Result<(), RequestError> {
        let ring = session.gateway.ring();
        let Some(bucket) = ring.bucket_of(table) else {
            return Ok(());
        };
        let Some(schema) = schema_of(bucket) else {
            return Ok(());
        };
        let entries = IndexEntries::new(session, bucket, schema);
        let stored = session.as_node().get_all(&bucket.name, self.retried.clone()).await?;
        for (key, got) in self.retried.iter().zip(stored) {
            self.added.extend(entries.needed_by(key, &got)?);
        }
        let removal = async { entries.remove(entries.find_stale(self.removed).await?).await };
        let (added, removed) = join(entries.add(self.added), removal).await;
        removed.and(added)
    }
}
