//! What the operations need of a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_items::{Item, ItemWrite, SortCondition, Value, WriteOutcome, decode_item};
use cartwheel_wire::message::client::KeyChange;
use cartwheel_wire::table::{Index, TableSchema};

use crate::Error;

#[derive(Clone, Debug)]
pub struct Table {
    pub name: String,
    /// Differs from the id of each earlier table with this name.
    pub id: u32,
    pub schema: Arc<TableSchema>,
    /// The retention of the table's history; zero without a history.
    pub history_ms: u64,
}

/// The number of a segment of a history, and an index in that segment.
pub type Position = (u64, u32);

/// A history that has every write which was acknowledged before it was closed.
#[derive(Clone, Copy, Debug)]
pub struct ClosedLog {
    /// The earliest and the latest time that can be restored; `None` until the history has begun.
    pub restorable_ms: Option<(u64, u64)>,
    /// The number after the last segment.
    pub end: u64,
    /// No later change has this time, or an earlier one.
    pub time_ms: u64,
}

/// A page of a history.
#[derive(Debug)]
pub struct Changes {
    pub changes: Vec<KeyChange>,
    /// The cursor after the changes, and its position.
    pub cursor: Vec<u8>,
    pub next: Position,
    pub is_caught_up: bool,
}

/// The role on a table that an operation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
    Admin,
}

pub type Tags = BTreeMap<String, String>;

/// An encoded item, if there is one. Decoded, it may take fifty times the memory, so a batch decodes one at a time.
#[derive(Debug)]
pub struct StoredItem(pub Option<Vec<u8>>);

impl StoredItem {
    pub fn decode(self) -> Result<Option<Item>, Error> {
        Ok(self.0.as_deref().map(decode_item).transpose()?)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct TableSize {
    pub items: u64,
    pub bytes: u64,
}

/// A range of the items of a table, or of the items that have the key attributes of an index.
#[derive(Clone, Copy, Debug)]
pub struct Read<'a> {
    pub table: &'a Table,
    pub index: Option<&'a Index>,
    pub range: Range<'a>,
    /// The key attributes, of the table and of the index, of the item after which the read begins.
    pub after: Option<&'a Item>,
    /// The most items that the caller will take.
    pub limit: usize,
    /// Whether the caller needs the attributes that a local index doesn't project.
    pub fetches: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Range<'a> {
    Query { partition: &'a Value, sort: Option<&'a SortCondition>, is_reversed: bool },
    Scan { segment: u32, segments: u32 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wants {
    More,
    NoMore,
}

/// The `ClientRequestToken` of a transaction.
#[derive(Clone, Copy, Debug)]
pub struct ClientToken<'a> {
    pub text: &'a str,
    /// A hash of the request. Unlike the encoded writes, it does not depend on the order of JSON members.
    pub digest: u64,
}

#[derive(Debug)]
pub enum Transacted {
    /// The outcome of each write.
    Committed(Vec<WriteOutcome>),
    /// An earlier request with the same token has committed.
    Replayed,
    /// The outcome that each write would have had; at least one has failed.
    Cancelled(Vec<WriteOutcome>),
    /// Another transaction has had the same token.
    TokenReused,
}

/// The tables of a cluster, as the sender of one request may use them. All keys and items fit their table's schema.
#[expect(async_fn_in_trait, reason = "a request stays on the thread of its connection")]
pub trait Store {
    /// In milliseconds since 1970.
    fn now_ms(&self) -> u64;

    /// The region of the request's signature, for ARNs.
    fn region(&self) -> &str;

    /// Whether the operator has declared this node's volume encrypted.
    fn has_encrypted_volume(&self) -> bool;

    /// Counts memory for the caller until the end of the request, or fails if its share has no room.
    fn reserve(&self, bytes: usize) -> Result<(), Error>;

    /// Fails if the caller lacks the access, whether or not the table exists.
    async fn table(&self, name: &str, access: Access) -> Result<Option<Table>, Error>;

    /// In the byte order of their names.
    fn tables(&self) -> Vec<Table>;

    /// The deleted and truncated tables whose streams can still be read, under their former names.
    fn deleted_tables(&self) -> Vec<Table>;

    /// The time from which the shards of streams end; `None` while nodes of release 1.2 may serve them.
    fn shards_from_ms(&self) -> Option<u64>;

    /// Fetches the changes of tables that this node has missed.
    async fn refresh_tables(&self) -> Result<(), Error>;

    /// `None` if the name is taken. The store numbers the indexes.
    async fn create_table(&self, name: &str, schema: TableSchema) -> Result<Option<Table>, Error>;

    /// Replaces the schema by what `change` makes of the newest one. The store numbers each index whose number is zero,
    /// and ends the backfills. It also sets the segment at which a stream begins or ends with this change.
    async fn update_table(
        &self,
        table: &Table,
        change: impl Fn(&TableSchema) -> Result<TableSchema, Error>,
    ) -> Result<Table, Error>;

    async fn delete_table(&self, table: &Table) -> Result<(), Error>;

    /// Gives a table a history of its own, which outlasts a stream, or changes the retention.
    async fn keep_history(&self, table: &Table, history_ms: u64) -> Result<(), Error>;

    /// Waits until a table's history has every write that was acknowledged before. This writes a segment.
    async fn close_history(&self, table: &Table) -> Result<ClosedLog, Error>;

    fn history_cursor(&self, table: &Table, position: Position) -> Result<Vec<u8>, Error>;

    /// An empty cursor reads the oldest changes. Fails with `TrimmedDataAccess` if changes after the cursor are gone.
    async fn read_history(&self, table: &Table, cursor: &[u8], limit: u32) -> Result<Changes, Error>;

    /// The position of the first change at or after a time, or else the end of the history.
    async fn seek_history(&self, table: &Table, time_ms: u64) -> Result<Position, Error>;

    /// Whether an earlier attempt of this call has changed a table, as far as this node knows.
    fn has_changed_a_table(&self) -> bool;

    /// An estimate.
    async fn size(&self, table: &Table) -> TableSize;

    async fn tags(&self, table: &Table) -> Result<Tags, Error>;

    async fn change_tags(&self, table: &Table, change: impl Fn(&mut Tags) -> Result<(), Error>) -> Result<(), Error>;

    /// Reads items by their keys, each by itself.
    async fn get(&self, keys: &[(&Table, &Item)]) -> Vec<Result<StoredItem, Error>>;

    /// Reads items as they all were at one instant.
    async fn get_snapshot(&self, keys: &[(&Table, &Item)]) -> Result<Vec<StoredItem>, Error>;

    /// The number by which a Scan of a table or an index orders and divides its partition keys.
    fn segment_hash(&self, _table: &Table, _index: Option<&Index>, partition: &Value) -> u32 {
        cartwheel_items::segment_hash(partition)
    }

    /// Passes the encoded items of a range to `take` in order, until it wants no more or the range ends. `take` must want no more
    /// after the read's limit, or after [`MAX_PAGE_BYTES`](crate::MAX_PAGE_BYTES). The items of a global index may lack
    /// the attributes that the index doesn't project.
    ///
    /// A read may also end behind very many deleted items, and a scan of a local index behind very many items that the
    /// index lacks. The read then returns the key attributes after which the next read begins.
    async fn read(&self, read: Read<'_>, take: impl FnMut(&[u8]) -> Wants) -> Result<Option<Item>, Error>;

    /// Applies writes to distinct items, each by itself.
    async fn write(&self, writes: &[(&Table, ItemWrite)]) -> Vec<Result<WriteOutcome, Error>>;

    /// Applies writes to distinct items, all or none.
    async fn transact(
        &self,
        writes: &[(&Table, ItemWrite)],
        token: Option<ClientToken<'_>>,
    ) -> Result<Transacted, Error>;
}
