//! Count of the events of the bucket `carts` that a node has handled, by kind. The count survives restarts.

use std::collections::BTreeMap;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use cartwheel::message::client::{Event, EventKind, RequestError};
use cartwheel::message::{Kind, Message};
use cartwheel::store::Durability;
use cartwheel_actors::extension::{
    Changes, Consumed, Extension, ExtensionStoreError, NoSettings, NodeHandle, Reach, Request,
};
use serde::{Deserialize, Serialize};

/// The extension.
pub fn extension() -> Extension {
    Extension::new("tally", |node, NoSettings {}| Tally { node })
        .answers::<Totals>(Reach::Everyone)
        .consumes(|_| "carts".to_owned())
        .build()
}

/// Request for the totals of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {}

impl Message for Totals {
    const KIND: Kind = Kind(0x8300);
    type Reply = BTreeMap<String, u64>;
}

/// The actor. Its state is only in its column family, so a restart has nothing to rebuild.
struct Tally {
    node: NodeHandle,
}

impl Actor for Tally {
    type Context = Context<Self>;
}

impl Supervised for Tally {}

/// The next events arrive when this future has ended, so no two futures count at once.
impl Handler<Consumed> for Tally {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        let node = self.node.clone();
        Box::pin(async move { count(&node, &consumed.events).await.map_err(|error| store_failed(&node, &error)) })
    }
}

impl Handler<Request<Totals>> for Tally {
    type Result = ResponseFuture<Result<BTreeMap<String, u64>, RequestError>>;

    fn handle(&mut self, _: Request<Totals>, _: &mut Self::Context) -> Self::Result {
        let node = self.node.clone();
        Box::pin(async move { totals(&node).await.map_err(|error| store_failed(&node, &error)) })
    }
}

fn store_failed(node: &NodeHandle, error: &ExtensionStoreError) -> RequestError {
    RequestError::StoreFailed { node: node.id(), cause: error.to_string() }
}

async fn count(node: &NodeHandle, events: &[Event]) -> Result<(), ExtensionStoreError> {
    let mut totals = totals(node).await?;
    for event in events {
        let kind = match event.kind {
            EventKind::Put => "put",
            EventKind::Delete => "delete",
            EventKind::Expire => "expire",
        };
        *totals.entry(kind.to_owned()).or_default() += 1;
    }
    let mut changes = Changes::new();
    for (kind, total) in totals {
        changes.put(kind, total.to_be_bytes().to_vec());
    }
    node.store().write(changes, Durability::Synced).await
}

async fn totals(node: &NodeHandle) -> Result<BTreeMap<String, u64>, ExtensionStoreError> {
    let (first, end, entries_max) = ("", vec![0xff], 10_000);
    let read = node.store().range(first, end, entries_max);
    let totals = read.await?.entries.into_iter().map(|(kind, total)| {
        let kind = String::from_utf8_lossy(&kind).into_owned();
        let total = total[..].try_into().map_or(0, u64::from_be_bytes);
        (kind, total)
    });
    Ok(totals.collect())
}
