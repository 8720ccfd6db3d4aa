//! A store in memory, for tests and fuzzing. Items, writes and outcomes pass through their encodings, as in a cluster.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use cartwheel_items::{
    Effect, Item, ItemWrite, WriteOutcome, decode_item, encode_item, has_key, item_size, segment_hash, segment_range,
};
use cartwheel_wire::bucket::Bucket;
use cartwheel_wire::message::client::{BucketUpdate, ChangeCause, KeyChange, Sibling};
use cartwheel_wire::table::{KeySchema, TableSchema};

use crate::error::{Error, ErrorName};
use crate::store::{
    Access, Changes, ClientToken, ClosedLog, Position, Range, Read, Store, StoredItem, Table, TableSize, Tags,
    Transacted, Wants,
};

/// The segment hash, and the bytes of each key attribute.
type Place = (u32, Vec<Vec<u8>>);

struct Stored {
    table: Table,
    items: BTreeMap<Place, Item>,
    tags: Tags,
    history: History,
}

/// Only a close moves changes to the log, as if the drainer were very slow.
#[derive(Default)]
struct History {
    outboxes: Vec<KeyChange>,
    /// From segment 1.
    segments: Vec<Vec<KeyChange>>,
    dropped: u64,
    /// The time of the next change.
    now_ms: u64,
}

impl History {
    /// Returns the number after the last segment.
    fn close(&mut self) -> u64 {
        let (number, mut segment) = (self.segments.len() as u64 + 1, std::mem::take(&mut self.outboxes));
        for (index, change) in (0..).zip(&mut segment) {
            change.position = (number, index);
        }
        self.segments.push(segment);
        number + 1
    }
}

impl Stored {
    /// Changes the table as the cluster changes its policy.
    fn revise(&mut self, change: impl FnOnce(Bucket) -> Bucket) {
        let Table { schema, history_ms, .. } = &mut self.table;
        let next =
            change(Bucket { table: Some(Arc::clone(schema)), history_ms: *history_ms, ..Bucket::of_all_tables() });
        *schema = next.table.unwrap_or_else(|| Arc::clone(schema));
        *history_ms = next.history_ms;
        if next.history_ms == 0 {
            self.history = History::default();
        }
    }

    fn replace(&mut self, place: Place, new: Option<Item>, cause: ChangeCause) {
        let encoded = |item: &Item| Sibling { value: encode_item(item).into(), attributes: None, expires_ms: None };
        if self.table.history_ms > 0 {
            self.history.outboxes.push(KeyChange {
                merged_from_ms: None,
                position: (0, 0),
                time_ms: self.history.now_ms,
                key: place.1.concat().into(),
                cause,
                old: self.items.get(&place).map(encoded),
                old_version: 0,
                new: new.as_ref().map(encoded),
                new_version: 0,
            });
        }
        match new {
            Some(item) => self.items.insert(place, item),
            None => self.items.remove(&place),
        };
    }
}

/// Nothing in it expires by itself.
#[derive(Default)]
pub struct MemoryStore {
    /// The time, which only a test moves.
    pub now_ms: Cell<u64>,
    tables: RefCell<BTreeMap<String, Stored>>,
    tokens: RefCell<BTreeMap<String, u64>>,
    last_id: Cell<u32>,
    /// The errors of the next gets and writes of items or tags, from the last to the first.
    pub failures: RefCell<Vec<ErrorName>>,
}

fn position(item: &Item, key: &KeySchema) -> Place {
    let parts = key.attributes().filter_map(|attribute| Some(item.get(&attribute.name)?.key_bytes()?.into_owned()));
    (item.get(&key.partition.name).map_or(0, segment_hash), parts.collect())
}

fn broken(what: &str) -> Error {
    Error::new(ErrorName::InternalServerError, format!("Broken {what}"))
}

fn is_in_range(item: &Item, key: &KeySchema, range: Range) -> bool {
    match range {
        _ if !has_key(item, key) => false,
        Range::Scan { segment, segments } => segment_range(segment, segments).contains(&position(item, key).0),
        Range::Query { partition, sort, .. } => {
            item[&key.partition.name] == *partition
                && sort.zip(key.sort.as_ref()).is_none_or(|(sort, attribute)| sort.holds(&item[&attribute.name]))
        }
    }
}

impl MemoryStore {
    /// [`crate::run`] without a runtime, since this store never waits.
    pub fn run(&self, operation: &str, body: &[u8]) -> Result<Vec<u8>, Error> {
        match pin!(crate::operations::run(self, operation, body)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(broken("store")),
        }
    }

    pub fn end_backfills(&self) {
        for stored in self.tables.borrow_mut().values_mut() {
            for index in &mut Arc::make_mut(&mut stored.table.schema).indexes {
                index.is_backfilling = false;
            }
        }
    }

    pub fn expire_items(&self) {
        for stored in self.tables.borrow_mut().values_mut() {
            for place in Vec::from_iter(stored.items.keys().cloned()) {
                stored.replace(place, None, ChangeCause::Expiry);
            }
        }
    }

    /// Ends the retention of all segments so far.
    pub fn drop_segments(&self) {
        for stored in self.tables.borrow_mut().values_mut() {
            stored.history.dropped = stored.history.segments.len() as u64;
        }
    }

    /// The number of segments that were written.
    pub fn segments(&self) -> usize {
        self.tables.borrow().values().map(|stored| stored.history.segments.len()).sum()
    }

    fn with<T>(&self, table: &Table, action: impl FnOnce(&mut Stored) -> T) -> Result<T, Error> {
        let mut tables = self.tables.borrow_mut();
        let stored = tables.get_mut(&table.name).ok_or_else(|| broken("table"))?;
        stored.history.now_ms = self.now_ms.get();
        Ok(action(stored))
    }

    fn next_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    fn numbered(&self, mut schema: TableSchema) -> Arc<TableSchema> {
        for index in schema.indexes.iter_mut().filter(|index| index.number == 0) {
            index.number = self.next_id();
        }
        Arc::new(schema)
    }

    fn fail_as_planned(&self) -> Result<(), Error> {
        match self.failures.borrow_mut().pop() {
            Some(name) => Err(Error::new(name, "A planned failure")),
            None => Ok(()),
        }
    }

    fn item(&self, table: &Table, key: &Item) -> Result<Option<Item>, Error> {
        self.fail_as_planned()?;
        if !has_key(key, &table.schema.key) {
            return Err(broken("key"));
        }
        self.with(table, |stored| stored.items.get(&position(key, &table.schema.key)).cloned())
    }

    fn prepare(&self, table: &Table, write: &ItemWrite) -> Result<(Effect, WriteOutcome), Error> {
        let write = ItemWrite::decode(&write.encode()).ok_or_else(|| broken("write"))?;
        let old = self.item(table, write.key())?;
        let (effect, outcome) = write.apply(if write.needs_old_item() { old.as_ref() } else { None }, &table.schema);
        Ok((effect, WriteOutcome::decode(&outcome.encode()).ok_or_else(|| broken("outcome"))?))
    }

    fn commit(&self, table: &Table, write: &ItemWrite, effect: Effect) -> Result<(), Error> {
        let key = position(write.key(), &table.schema.key);
        match effect {
            Effect::Keep => Ok(()),
            Effect::Delete => self.with(table, |stored| stored.replace(key, None, ChangeCause::Write)),
            Effect::Store(item) => {
                let item = decode_item(&encode_item(&item)).map_err(|_| broken("item"))?;
                self.with(table, |stored| stored.replace(key, Some(item), ChangeCause::Write))
            }
        }
    }
}

impl Store for MemoryStore {
    fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    fn reserve(&self, _: usize) -> Result<(), Error> {
        Ok(())
    }

    fn has_encrypted_volume(&self) -> bool {
        false
    }

    fn region(&self) -> &str {
        "us-east-1"
    }

    async fn table(&self, name: &str, _: Access) -> Result<Option<Table>, Error> {
        Ok(self.tables.borrow().get(name).map(|stored| stored.table.clone()))
    }

    fn tables(&self) -> Vec<Table> {
        self.tables.borrow().values().map(|stored| stored.table.clone()).collect()
    }

    fn deleted_tables(&self) -> Vec<Table> {
        Vec::new()
    }

    fn shards_from_ms(&self) -> Option<u64> {
        Some(0)
    }

    async fn refresh_tables(&self) -> Result<(), Error> {
        Ok(())
    }

    async fn create_table(&self, name: &str, schema: TableSchema) -> Result<Option<Table>, Error> {
        let mut tables = self.tables.borrow_mut();
        if tables.contains_key(name) {
            return Ok(None);
        }
        let table = Table { name: name.to_owned(), id: self.next_id(), schema: self.numbered(schema), history_ms: 0 };
        let mut stored = Stored { table, items: BTreeMap::new(), tags: Tags::new(), history: History::default() };
        stored.revise(Bucket::with_history_for_stream);
        let table = stored.table.clone();
        tables.insert(name.to_owned(), stored);
        Ok(Some(table))
    }

    async fn update_table(
        &self,
        table: &Table,
        change: impl Fn(&TableSchema) -> Result<TableSchema, Error>,
    ) -> Result<Table, Error> {
        self.with(table, |stored| {
            let mut next = change(&stored.table.schema)?;
            if next.stream != stored.table.schema.stream
                && stored.table.history_ms > 0
                && let Some(stream) = &mut next.stream
            {
                stream.switch_at(stored.history.close());
            }
            next.keep_replaced_stream(&stored.table.schema, self.now_ms());
            stored.revise(|bucket| bucket.with_schema(self.numbered(next)).with_history_for_stream());
            Ok(stored.table.clone())
        })?
    }

    async fn delete_table(&self, table: &Table) -> Result<(), Error> {
        self.tables.borrow_mut().remove(&table.name);
        Ok(())
    }

    async fn keep_history(&self, table: &Table, history_ms: u64) -> Result<(), Error> {
        let update = BucketUpdate { history_ms: Some(history_ms), ..BucketUpdate::default() };
        self.with(table, |stored| stored.revise(|bucket| update.applied_to(&bucket)))
    }

    async fn close_history(&self, table: &Table) -> Result<ClosedLog, Error> {
        self.with(table, |stored| ClosedLog {
            restorable_ms: Some((0, 0)),
            end: stored.history.close(),
            time_ms: self.now_ms(),
        })
    }

    fn history_cursor(&self, _: &Table, position: Position) -> Result<Vec<u8>, Error> {
        serde_json::to_vec(&position).map_err(|_| broken("cursor"))
    }

    async fn read_history(&self, table: &Table, cursor: &[u8], limit: u32) -> Result<Changes, Error> {
        self.with(table, |Stored { history, .. }| {
            let first = (history.dropped + 1, 0);
            let start = if cursor.is_empty() { Ok(first) } else { serde_json::from_slice::<Position>(cursor) };
            let start = start.map_err(|_| Error::invalid("Invalid ShardIterator"))?;
            if start < first {
                return Err(Error::new(ErrorName::TrimmedDataAccess, "The cursor is behind the retention"));
            }
            let mut rest = history.segments.iter().flatten().filter(|change| change.position >= start);
            let changes = Vec::from_iter(rest.by_ref().take(limit as usize).cloned());
            let left = rest.next().map(|change| change.position);
            let next = left.unwrap_or((history.segments.len() as u64 + 1, 0));
            Ok(Changes { changes, cursor: self.history_cursor(table, next)?, next, is_caught_up: left.is_none() })
        })?
    }

    async fn seek_history(&self, table: &Table, time_ms: u64) -> Result<Position, Error> {
        self.with(table, |Stored { history, .. }| {
            let mut changes = history.segments.iter().skip(history.dropped as usize).flatten();
            let first = changes.find(|change| change.time_ms >= time_ms);
            first.map_or((history.segments.len() as u64 + 1, 0), |change| change.position)
        })
    }

    fn has_changed_a_table(&self) -> bool {
        false
    }

    async fn size(&self, table: &Table) -> TableSize {
        let measure = |stored: &mut Stored| TableSize {
            items: stored.items.len() as u64,
            bytes: stored.items.values().map(item_size).sum::<usize>() as u64,
        };
        self.with(table, measure).unwrap_or_default()
    }

    async fn tags(&self, table: &Table) -> Result<Tags, Error> {
        self.fail_as_planned()?;
        self.with(table, |stored| stored.tags.clone())
    }

    async fn change_tags(&self, table: &Table, change: impl Fn(&mut Tags) -> Result<(), Error>) -> Result<(), Error> {
        let mut tags = self.tags(table).await?;
        change(&mut tags)?;
        self.with(table, |stored| stored.tags = tags)
    }

    async fn get(&self, keys: &[(&Table, &Item)]) -> Vec<Result<StoredItem, Error>> {
        keys.iter()
            .map(|(table, key)| Ok(StoredItem(self.item(table, key)?.as_ref().map(cartwheel_items::encode_item))))
            .collect()
    }

    async fn get_snapshot(&self, keys: &[(&Table, &Item)]) -> Result<Vec<StoredItem>, Error> {
        self.get(keys).await.into_iter().collect()
    }

    async fn read(&self, read: Read<'_>, mut take: impl FnMut(&[u8]) -> Wants) -> Result<Option<Item>, Error> {
        let primary = &read.table.schema.key;
        let key = read.index.map_or(primary, |index| &index.key);
        let order = |item: &Item| (position(item, key), position(item, primary));
        let is_reversed = matches!(read.range, Range::Query { is_reversed: true, .. });
        self.with(read.table, |stored| {
            let mut items = Vec::from_iter(stored.items.values().filter(|item| is_in_range(item, key, read.range)));
            items.sort_by_cached_key(|item| order(item));
            if is_reversed {
                items.reverse();
            }
            if let Some(after) = read.after.map(order) {
                items.retain(|item| if is_reversed { order(item) < after } else { order(item) > after });
            }
            for item in items {
                if take(&encode_item(item)) == Wants::NoMore {
                    break;
                }
            }
            None
        })
    }

    async fn write(&self, writes: &[(&Table, ItemWrite)]) -> Vec<Result<WriteOutcome, Error>> {
        let apply = |(table, write): &(&Table, ItemWrite)| {
            let (effect, outcome) = self.prepare(table, write)?;
            self.commit(table, write, effect)?;
            Ok(outcome)
        };
        writes.iter().map(apply).collect()
    }

    async fn transact(
        &self,
        writes: &[(&Table, ItemWrite)],
        token: Option<ClientToken<'_>>,
    ) -> Result<Transacted, Error> {
        if let Some(token) = token
            && let Some(earlier) = self.tokens.borrow().get(token.text)
        {
            return Ok(if *earlier == token.digest { Transacted::Replayed } else { Transacted::TokenReused });
        }
        let prepared = writes.iter().map(|(table, write)| self.prepare(table, write));
        let (effects, outcomes): (Vec<_>, Vec<_>) = prepared.collect::<Result<_, _>>()?;
        if !outcomes.iter().all(WriteOutcome::is_done) {
            return Ok(Transacted::Cancelled(outcomes));
        }
        for ((table, write), effect) in writes.iter().zip(effects) {
            self.commit(table, write, effect)?;
        }
        if let Some(token) = token {
            self.tokens.borrow_mut().insert(token.text.to_owned(), token.digest);
        }
        Ok(Transacted::Committed(outcomes))
    }
}
