//! An extension that consumes a change feed on one simulated node: its lag, and its transactions.

use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use bytes::Bytes;
use cartwheel::message::client::{BucketKey, ExtensionState, ItemAction, ItemCondition, RequestError, TransactItem};
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Consumed, Data, Extension, NoSettings, NodeHandle, Reach, Request};
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, millis, secs};
use serde::{Deserialize, Serialize};

/// Takes 20 seconds for each batch of events, which is too short to count as a stall.
struct Slow(Data);

impl Actor for Slow {
    type Context = Context<Self>;
}

impl Supervised for Slow {}

impl Handler<Consumed> for Slow {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        Box::pin(async move {
            tokio::time::sleep(if consumed.events.is_empty() { Duration::ZERO } else { secs(20) }).await;
            Ok(())
        })
    }
}

/// Creates two keys in one transaction, and replies with the number of their values in a snapshot.
#[derive(Serialize, Deserialize)]
struct CreateBoth([String; 2]);

impl Message for CreateBoth {
    const KIND: Kind = Kind(0x8000);
    type Reply = usize;
}

impl Handler<Request<CreateBoth>> for Slow {
    type Result = ResponseFuture<Result<usize, RequestError>>;

    fn handle(&mut self, Request(CreateBoth(keys)): Request<CreateBoth>, _: &mut Self::Context) -> Self::Result {
        let data = self.0.clone();
        Box::pin(async move {
            let keys = keys.map(|key| BucketKey { bucket: "orders".to_owned(), key: key.into() });
            let items = keys.clone().map(|BucketKey { bucket, key }| {
                let action = ItemAction::Store { value: Bytes::from("new"), attributes: None };
                TransactItem { bucket, key, condition: Some(ItemCondition::Version(0)), action, expiry: None }
            });
            data.transact(items.into()).await?;
            let snapshot = data.snapshot(keys.into()).await?;
            Ok(snapshot.items.iter().map(|got| got.values.len()).sum())
        })
    }
}

fn simulate<F: Future<Output = ClientResult> + 'static>(code: impl FnOnce(Cluster) -> F + Clone + 'static) {
    let slow = Extension::new("slow", |node: NodeHandle, NoSettings {}| Slow(node.data().clone()));
    let slow = slow.answers::<CreateBoth>(Reach::Clients).consumes(|_| "orders".to_owned()).build();
    let simulation = Simulation::from_seed(1).nodes(1).shards(1).step(millis(8)).at_most(secs(200));
    simulation.extension(slow, "").client("shop", code).run().assert_clean();
}

async fn with_orders(cluster: &Cluster, conflict: ConflictRule) -> Result<Client, Error> {
    let client = cluster.client().await.unrecorded().clone();
    let (name, default) = ("orders".to_owned(), BucketPolicy::default_bucket(3));
    let orders = BucketPolicy { name, conflict, partitioned: true, feed_retention_ms: 600_000, ..default };
    cluster.retry(async || client.create_bucket(orders.clone()).await).await?;
    Ok(client)
}

#[test]
fn the_lag_grows_across_the_batches_of_a_backlog_and_is_zero_before_and_after() {
    simulate(async |cluster: Cluster| {
        let client = with_orders(&cluster, ConflictRule::Lww).await?;
        let status_at = async |second| {
            cluster.until(secs(second)).await;
            client.status().await.map(|mut status| status.extensions.remove(0))
        };
        assert_eq!(status_at(6).await?.lag_ms, Some(0));
        // One partition key is in one share. The first order keeps the handler busy while the backlog arrives.
        client.bucket("orders").put("ada/first", "1").await?;
        cluster.until(secs(8)).await;
        for first in (0..800).step_by(100) {
            let puts =
                (first..first + 100).map(async |order| client.bucket("orders").put(format!("ada/{order}"), "1").await);
            futures::future::try_join_all(puts).await?;
        }
        let behind = status_at(92).await?;
        assert!(behind.lag_ms > Some(60_000) && matches!(behind.state, ExtensionState::Shown(_)), "{behind:?}");
        assert_eq!(status_at(112).await?.lag_ms, Some(0));
        Ok(())
    });
}

#[test]
fn a_transaction_of_an_extension_writes_all_keys_or_none() {
    simulate(async |cluster: Cluster| {
        let client = with_orders(&cluster, ConflictRule::Linearizable).await?;
        let create = async |keys: [&str; 2]| client.ask(&CreateBoth(keys.map(str::to_owned))).await;
        assert_eq!(create(["ada/1", "bob/1"]).await?, 2);
        let refused = create(["ada/2", "bob/1"]).await.unwrap_err();
        std::assert_matches!(refused.refusal(), Some(RequestError::TransactionFailed { .. }), "{refused}");
        assert!(client.bucket("orders").get("ada/2").await?.values.is_empty());
        Ok(())
    });
}
