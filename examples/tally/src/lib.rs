//! Count of the accepted records of a node by bucket, which survives restarts.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use cartwheel::message::client::RequestError;
use cartwheel::message::{Kind, Message};
use cartwheel::store::Durability;
use cartwheel_actors::extension::{
    Changes, Extension, ExtensionStoreError, NoSettings, NodeHandle, Notice, Observed, Reach, Request,
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

/// The extension.
pub fn extension() -> Extension {
    Extension::new("tally", |node, NoSettings {}| Tally { node })
        .answers::<Totals>(Reach::Everyone)
        .observes(1000)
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

/// The next notices arrive when this future has ended, so no two futures count at once.
impl Handler<Observed> for Tally {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Observed(notices): Observed, _: &mut Self::Context) -> Self::Result {
        let node = self.node.clone();
        Box::pin(async move {
            // Retry without dropping notices: later ones are queued, and an overflow is reported.
            while count(&node, &notices).await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
        })
    }
}

impl Handler<Request<Totals>> for Tally {
    type Result = ResponseFuture<Result<BTreeMap<String, u64>, RequestError>>;

    fn handle(&mut self, _: Request<Totals>, _: &mut Self::Context) -> Self::Result {
        let node = self.node.clone();
        Box::pin(async move {
            totals(&node).await.map_err(|error| {
                let (node, cause) = (node.id(), error.to_string());
                RequestError::StoreFailed { node, cause }
            })
        })
    }
}

async fn count(node: &NodeHandle, notices: &[Notice]) -> Result<(), ExtensionStoreError> {
    let mut totals = totals(node).await?;
    for notice in notices {
        let (counted, more) = match notice {
            Notice::Accepted(accepted) => match node.bucket(accepted.bucket()) {
                Some(bucket) => (bucket.name.clone(), 1),
                None => continue,
            },
            Notice::FellBehind { lost } => ("(missed)".to_owned(), *lost),
            Notice::Restarted => ("(restarts)".to_owned(), 1),
        };
        *totals.entry(counted).or_default() += more;
    }
    let mut changes = Changes::new();
    for (counted, total) in totals {
        changes.put(counted, total.to_be_bytes().to_vec());
    }
    node.store().write(changes, Durability::Synced).await
}

async fn totals(node: &NodeHandle) -> Result<BTreeMap<String, u64>, ExtensionStoreError> {
    let (first, end, entries_max) = ("", vec![0xff], 10_000);
    let read = node.store().range(first, end, entries_max);
    let totals = read.await?.entries.into_iter().map(|(counted, total)| {
        let counted = String::from_utf8_lossy(&counted).into_owned();
        let total = total[..].try_into().map_or(0, u64::from_be_bytes);
        (counted, total)
    });
    Ok(totals.collect())
}
