//! Slices, clocks and tombstone GC (rules 5 to 7): what is obsolete stays away, and what is not comes
//! to all its owners.

use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::{set, values};
use crate::cases::keys::key_on_first_three_nodes;
use crate::cases::slice_clocks;
use crate::seeds::assert_clean;

/// What node 1 writes waits on its way to node 3, which hears of its deletion by node 2.
async fn put_through_one_and_delete_through_another(cluster: &Cluster) -> ClientResult {
    let one = cluster.client_of([1], 4).await.bucket();
    let other = cluster.client_of([2], 4).await.bucket();
    cluster.until(millis(2_010)).await;
    let written = one.put("cart", "milk").await?;
    other.delete("cart", written.context).await?;
    Ok(())
}

/// The frame with the value waits until all others know of its deletion.
#[test]
fn a_delayed_replica_write_resurrects_no_deleted_value() {
    let report = Simulation::from_seed(6)
        .client("alice", |cluster| async move {
            put_through_one_and_delete_through_another(&cluster).await?;
            cluster.until(secs(4)).await;
            let third = cluster.client_of([3], 4).await.bucket();
            assert!(third.get("cart").r(1).await?.is_absent());
            Ok(())
        })
        .at(secs(2), Fault::Hold(links(&[1], &[3])))
        .at(millis(2_400), Fault::Release(links(&[1], &[3])));
    report.run().assert_clean();
}

#[test]
fn an_owner_that_was_down_gets_a_missed_put_without_read_repair() {
    let report = Simulation::from_seed(8)
        .client("alice", |cluster| async move {
            let bucket = cluster.client_of([1, 2], 4).await.bucket();
            cluster.until(secs(3)).await;
            bucket.put("cart", "milk").await?;
            cluster.until(secs(60)).await;
            let third = cluster.client_of([3], 4).await.bucket();
            assert_eq!(values(&third.get("cart").r(1).await?), set(&["milk"]));
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![3]))
        .at(secs(5), Fault::Restart(vec![3]))
        .at_most(secs(150));
    report.run().assert_clean();
}

/// The frame is stuck for as long as an owner that hears nothing may be: nothing that knows of the
/// dot may have gone by then.
#[test]
fn a_replica_write_delayed_for_a_minute_resurrects_no_deleted_value() {
    let report = Simulation::from_seed(9)
        .configure(|config| config.links.idle_timeout_ms = 300_000)
        .client("alice", |cluster| async move {
            put_through_one_and_delete_through_another(&cluster).await?;
            cluster.until(secs(65)).await;
            let third = cluster.client_of([3], 4).await.bucket();
            assert!(third.get("cart").r(1).await?.is_absent());
            Ok(())
        })
        .at(secs(2), Fault::Hold(links(&[1], &[3])))
        .at(secs(62), Fault::Release(links(&[1], &[3])))
        .at_most(secs(150));
    report.run().assert_clean();
}

#[test]
fn an_owner_that_was_down_gets_a_missed_delete_without_read_repair() {
    let report = Simulation::from_seed(10)
        .client("alice", |cluster| async move {
            let bucket = cluster.client_of([1, 2], 4).await.bucket();
            let written = bucket.put("cart", "milk").await?;
            cluster.until(secs(3)).await;
            bucket.delete("cart", written.context).await?;
            cluster.until(secs(60)).await;
            let third = cluster.client_of([3], 4).await.bucket();
            assert!(third.get("cart").r(1).await?.is_absent());
            Ok(())
        })
        .at(secs(2), Fault::Crash(vec![3]))
        .at(secs(5), Fault::Restart(vec![3]))
        .at_most(secs(150));
    report.run().assert_clean();
}

/// Node 1 and those who stand in for the others acknowledge a value. It loses its record and opens
/// again, and exchanges with both others while the fallbacks are away: the origin is still not
/// closed, or what they bring would be discarded as known.
#[test]
fn an_origin_is_not_closed_while_a_down_fallback_holds_one_of_its_writes() {
    let key = key_on_first_three_nodes(5);
    let damaged = Fault::Corrupt { node: 1, key: key.as_str().into(), at: 0 };
    let report = Simulation::from_seed(11)
        .nodes(5)
        .client("alice", |cluster| async move {
            let bucket = cluster.client_of([1], 4).await.bucket();
            cluster.until(secs(3)).await;
            bucket.put(&key, "milk").await?;
            cluster.until(secs(160)).await;
            assert_eq!(values(&bucket.get(&key).r(3).await?), set(&["milk"]));
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![2, 3]))
        .at(secs(5), Fault::Crash(vec![4, 5]))
        .at(secs(6), damaged)
        .at(secs(7), Fault::Crash(vec![1]))
        .at(secs(8), Fault::Restart(vec![1, 2, 3]))
        .at(secs(100), Fault::Restart(vec![4, 5]))
        .at_most(secs(220));
    report.run().assert_clean();
}

#[test]
fn a_write_that_arrives_after_its_origin_was_closed_is_not_acknowledged() {
    assert_clean(slice_clocks::origin_with_write_in_flight);
}

#[test]
fn an_old_store_resurrects_no_value_after_tombstone_gc_and_a_later_put_is_kept() {
    slice_clocks::old_store_after_tombstone_gc(1).run().assert_clean();
}
