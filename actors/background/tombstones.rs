//! Requests for the reason why a tombstone is kept.

use actix::{Addr, Handler, Message, MessageResult};
use cartwheel::gc::KeptTombstone;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{RequestError, Tombstone, TombstoneDescription, TombstoneWait};
use cartwheel::store::{Family, Range, StoredKey, successor};
use cartwheel::version::Record;

use super::{AntiEntropyActor, AntiEntropyParts};
use crate::bridge::Router;

impl AntiEntropyParts {
    /// Adds the handler of requests from clients.
    pub fn tombstone_routes(self, actor: Addr<AntiEntropyActor>, router: &mut Router) {
        router.route(move |request: Tombstone| self.clone().describe(request, actor.clone()));
    }

    async fn describe(
        self,
        request: Tombstone,
        actor: Addr<AntiEntropyActor>,
    ) -> Result<TombstoneDescription, RequestError> {
        let node = self.node;
        let waits_for = match self.tombstone(&request).await? {
            Some(tombstone) => actor.send(WaitsOf(tombstone)).await,
            None => Ok(Vec::new()),
        };
        let waits_for = waits_for.map_err(|_| RequestError::Restarted { node })?;
        Ok(TombstoneDescription { node, waits_for })
    }

    async fn tombstone(
        &self,
        Tombstone { bucket, key }: &Tombstone,
    ) -> Result<Option<KeptTombstone>, RequestError> {
        let ring = self.shards.unknown.buckets.ring_of(bucket).await?;
        let target = ring.locate(bucket, key)?;
        let (node, slice) = (self.node, target.stored.slice());
        let record = self.stored_record(&target.stored).await?;
        let record =
            record.filter(|record| record.siblings() == 0 && target.owners().contains(&node));
        let read = self.shards.read_slices(&[slice]).await?.into_iter();
        let clock = read.flat_map(|read| read.slices).next();
        Ok(record
            .zip(clock)
            .map(|(record, (.., clock))| KeptTombstone {
                node,
                others: ring.other_owners(slice, node),
                slice,
                clock,
                history: record.history().clone(),
            }))
    }

    /// The record of a key, unless it is corrupt.
    async fn stored_record(&self, key: &StoredKey) -> Result<Option<Record>, RequestError> {
        let range = Range {
            family: Family::Objects,
            from: key.as_bytes().clone(),
            until: successor(key.as_bytes()),
            entries_max: 1,
            bytes_max: RANGE_BYTES_MAX,
        };
        let entry = self.read(range).await?.entries.pop();
        Ok(entry.and_then(|(_, record)| Record::decode(&record).ok()))
    }
}

#[derive(Message)]
#[rtype(result = "Vec<TombstoneWait>")]
struct WaitsOf(KeptTombstone);

impl Handler<WaitsOf> for AntiEntropyActor {
    type Result = MessageResult<WaitsOf>;

    fn handle(&mut self, WaitsOf(tombstone): WaitsOf, _: &mut Self::Context) -> Self::Result {
        let (forgettable, now) = (
            self.parts.forgettable.current(),
            self.parts.shards.clock.now(),
        );
        MessageResult(self.forgetting.waits_of(&tombstone, &forgettable, now))
    }
}
