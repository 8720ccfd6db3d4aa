//! Puts (rule 3): what is acknowledged is kept, and once.

use cartwheel::message::client::RequestError;
use cartwheel::store::StoreOperation;
use cartwheel_simulation::{Fault, Simulation, millis, secs};
use futures::future::{join, join_all};

use super::{set, values};
use crate::seeds::seeds;

#[test]
fn two_concurrent_blind_puts_are_kept_as_siblings() {
    let report = Simulation::from_seed(2).client("alice", |cluster| async move {
        let bucket = cluster.client_of([1], 4).await.bucket();
        let (milk, eggs) = (bucket.put("cart", "milk"), bucket.put("cart", "eggs"));
        let (milk, eggs) = join(milk.send(), eggs.send()).await;
        milk?;
        eggs?;
        assert_eq!(values(&bucket.get("cart").await?), set(&["eggs", "milk"]));
        Ok(())
    });
    report.run().assert_clean();
}

#[test]
fn a_blind_put_over_the_limit_of_a_hundred_siblings_is_refused() {
    let report = Simulation::from_seed(3).client("alice", |cluster| async move {
        let bucket = cluster.client_of([1], 0).await.bucket();
        let puts = (0..100).map(|at| bucket.put("cart", format!("item-{at}")).send());
        for put in join_all(puts).await {
            put?;
        }
        let refused = bucket.put("cart", "one more").await.unwrap_err();
        let too_many = matches!(refused.refusal(), Some(RequestError::TooManySiblings { .. }));
        assert!(too_many, "{refused}");
        let cart = bucket.get("cart").await?;
        assert_eq!(cart.values.len(), 100);
        bucket.put("cart", "all").context(cart.context).await?;
        assert_eq!(values(&bucket.get("cart").await?), set(&["all"]));
        Ok(())
    });
    report.run().assert_clean();
}

/// The answers to the first attempts are lost, and each next one may go to another owner.
#[test]
fn a_retry_is_no_sibling_of_its_first_attempt() {
    for seed in seeds() {
        let unheard = || (1..=3).map(|node| (format!("node-{node}"), "alice".to_owned()));
        let report = Simulation::from_seed(seed)
            .client("alice", |cluster| async move {
                let bucket = cluster.client_of([1, 2, 3], 4).await.bucket();
                let puts = (0..40).map(async |at| {
                    cluster.until(secs(2) + millis(5 * at)).await;
                    let key = format!("cart-{at}");
                    bucket.put(&key, "milk").await?;
                    bucket.get(&key).await
                });
                for cart in join_all(puts).await {
                    assert_eq!(cart?.values.len(), 1);
                }
                Ok(())
            })
            .at(millis(2_100), Fault::CutOneWay(unheard().collect()))
            .at(secs(3), Fault::Mend(unheard().collect()));
        let report = report.run();
        report.assert_clean();
        let met = "a retry that met its first attempt";
        assert!(report.history.happened.contains_key(met));
    }
}

/// What a store could not sync it has not acknowledged, and nothing queued behind it.
#[test]
fn no_acknowledged_put_is_lost_when_a_sync_fails_on_every_owner() {
    for seed in seeds() {
        let mut simulation = Simulation::from_seed(seed).client("alice", |cluster| async move {
            let bucket = cluster.client_of([1, 2, 3], 0).await.bucket();
            while cluster.now() < secs(5) {
                let keys = (0..8).map(|at| format!("cart-{at}"));
                let puts = keys.map(|key| bucket.put(key, "milk").timeout(millis(200)).send());
                // Whether they are acknowledged is for the judge to weigh.
                join_all(puts).await;
            }
            Ok(())
        });
        for node in 1..=3 {
            simulation = simulation.at(secs(2), Fault::Fail(node, StoreOperation::Sync));
        }
        let report = simulation.run();
        report.assert_clean();
        assert_eq!(report.history.happened["a store that failed"], 3);
    }
}
