//! The cluster as the [`Store`] of one call.

use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, BucketKey, Get, GetSnapshot, Got, Put, RequestError};
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel::table::{Index, TableSchema};
use cartwheel_dynamodb_api::{
    Access, Changes, ClientToken, ClosedLog, Error, Position, Read, Store, StoredItem, Table, TableSize, Tags,
    Transacted, Wants,
};
use cartwheel_items::{Item, ItemWrite, Value, WriteOutcome};
use tokio::time::timeout;

use crate::errors::{not_found, translated};
use crate::history;
use crate::invocation::Invocation;
use crate::reads::Reader;
use crate::scans;
use crate::session::{self, DEFAULT_TIMEOUT, Session};
use crate::tables::{self, table_of};
use crate::writes::{self, key_of};

/// The longest Query or Scan; boto3 waits for 60 seconds.
const READ_TIME: Duration = Duration::from_secs(50);

pub struct ClusterStore<'a> {
    pub session: Session<'a>,
    pub invocation: Invocation,
    pub region: &'a str,
    pub has_encrypted_volume: bool,
}

impl Store for ClusterStore<'_> {
    fn now_ms(&self) -> u64 {
        self.session.gateway.time().0
    }

    fn region(&self) -> &str {
        self.region
    }

    fn has_encrypted_volume(&self) -> bool {
        self.has_encrypted_volume
    }

    fn reserve(&self, bytes: usize) -> Result<(), Error> {
        let _room = self.session.caller.account().reserve(bytes).map_err(translated)?;
        self.session.held.add(bytes);
        Ok(())
    }

    async fn table(&self, name: &str, access: Access) -> Result<Option<Table>, Error> {
        let Session { gateway, caller, .. } = &self.session;
        let kind = match access {
            Access::Read => Get::KIND,
            Access::Write => Put::KIND,
            Access::Admin => BucketChange::KIND,
        };
        if let Err(error) = gateway.authorize(caller, kind, Some(name)) {
            gateway.audit_refusal(caller, kind, &error);
            return Err(translated(error));
        }
        match session::read(async || gateway.bucket(name, DEFAULT_TIMEOUT).await).await {
            Ok(bucket) => Ok(table_of(&bucket)),
            Err(RequestError::UnknownBucket { .. }) => Ok(None),
            Err(error) => Err(translated(error)),
        }
    }

    fn tables(&self) -> Vec<Table> {
        self.session.gateway.ring().buckets().filter_map(|bucket| table_of(bucket)).collect()
    }

    fn deleted_tables(&self) -> Vec<Table> {
        self.session.gateway.ring().buckets().filter_map(|bucket| tables::deleted_table_of(bucket)).collect()
    }

    fn shards_from_ms(&self) -> Option<u64> {
        let ring = self.session.gateway.ring();
        (ring.active_version() >= VERSION_OF_2_0).then(|| ring.layout().state().epoch.metadata.shards_from_ms)
    }

    async fn refresh_tables(&self) -> Result<(), Error> {
        session::read(async || self.session.gateway.newest_ring().await).await.map(drop).map_err(translated)
    }

    async fn create_table(&self, name: &str, schema: TableSchema) -> Result<Option<Table>, Error> {
        tables::create(&self.session, name, schema, self.invocation.command()).await
    }

    async fn update_table(
        &self,
        table: &Table,
        change: impl Fn(&TableSchema) -> Result<TableSchema, Error>,
    ) -> Result<Table, Error> {
        tables::update(&self.session, table, change, self.invocation.command()).await
    }

    async fn delete_table(&self, table: &Table) -> Result<(), Error> {
        tables::delete(&self.session, table, self.invocation.command()).await.map_err(translated)
    }

    async fn keep_history(&self, table: &Table, history_ms: u64) -> Result<(), Error> {
        tables::keep_history(&self.session, table, history_ms, self.invocation.command()).await.map_err(translated)
    }

    async fn close_history(&self, table: &Table) -> Result<ClosedLog, Error> {
        history::close(&self.session, table).await
    }

    fn history_cursor(&self, table: &Table, position: Position) -> Result<Vec<u8>, Error> {
        history::cursor(&self.session, table, position)
    }

    async fn read_history(&self, table: &Table, cursor: &[u8], limit: u32) -> Result<Changes, Error> {
        history::read(&self.session, table, cursor, limit).await
    }

    async fn seek_history(&self, table: &Table, time_ms: u64) -> Result<Position, Error> {
        history::seek(&self.session, table, time_ms).await
    }

    fn has_changed_a_table(&self) -> bool {
        tables::has_applied(&self.session.gateway.ring(), self.invocation.command())
    }

    async fn size(&self, table: &Table) -> TableSize {
        let gateway = self.session.gateway;
        let (items, bytes) =
            gateway.ring().bucket_of(BucketId(table.id)).map_or((0, 0), |bucket| gateway.size_of(bucket));
        TableSize { items, bytes }
    }

    async fn tags(&self, table: &Table) -> Result<Tags, Error> {
        Ok(tables::tags(&self.session, table).await.map_err(translated)?.0)
    }

    async fn change_tags(&self, table: &Table, change: impl Fn(&mut Tags) -> Result<(), Error>) -> Result<(), Error> {
        tables::change_tags(&self.session, table, change).await
    }

    async fn get(&self, keys: &[(&Table, &Item)]) -> Vec<Result<StoredItem, Error>> {
        let keys = keys.iter().map(|(table, key)| (table.name.as_str(), key_of(table, key))).collect();
        let replies = self.session.get_each(keys).await;
        replies.into_iter().map(|got| got.map(stored).map_err(translated)).collect()
    }

    async fn get_snapshot(&self, keys: &[(&Table, &Item)]) -> Result<Vec<StoredItem>, Error> {
        let keys = keys.iter().map(|(table, key)| BucketKey { bucket: table.name.clone(), key: key_of(table, key) });
        let snapshot =
            self.session.ask(&GetSnapshot { keys: keys.collect(), update: None }).await.map_err(translated)?;
        Ok(snapshot.items.into_iter().map(stored).collect())
    }

    fn segment_hash(&self, table: &Table, index: Option<&Index>, partition: &Value) -> u32 {
        scans::segment_hash_in(&self.session.gateway.ring(), BucketId(table.id), index, partition)
    }

    async fn read(&self, read: Read<'_>, take: impl FnMut(&[u8]) -> Wants) -> Result<Option<Item>, Error> {
        let gateway = self.session.gateway;
        let bucket = gateway.ring().bucket_of(BucketId(read.table.id)).cloned();
        let bucket = bucket.filter(|bucket| !bucket.is_deleted()).ok_or_else(not_found)?;
        // The pages of the table itself count for its rate limit anyway.
        if read.index.is_some_and(|index| index.is_global) {
            gateway.take_token(&bucket).map_err(translated)?;
        }
        let reader = Reader { session: self.session.as_node(), bucket: &bucket, read, take };
        let ended = timeout(READ_TIME, Box::pin(reader.run())).await;
        ended.unwrap_or(Err(RequestError::no_reply_within(READ_TIME))).map_err(translated)
    }

    async fn write(&self, writes: &[(&Table, ItemWrite)]) -> Vec<Result<WriteOutcome, Error>> {
        let outcomes = writes::write(&self.session, writes, self.invocation).await;
        outcomes.into_iter().map(|outcome| outcome.map_err(translated)).collect()
    }

    async fn transact(
        &self,
        writes: &[(&Table, ItemWrite)],
        token: Option<ClientToken<'_>>,
    ) -> Result<Transacted, Error> {
        let request = token.map_or(self.invocation.request, |token| writes::request_of_token(token.text));
        let digest = token.map(|token| token.digest);
        Box::pin(writes::transact(&self.session, writes, request, digest)).await.map_err(translated)
    }
}

fn stored(mut got: Got) -> StoredItem {
    StoredItem(got.values.pop().map(|stored| stored.value.into()))
}
