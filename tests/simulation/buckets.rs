//! Buckets of our own: what is kept under the same key of two of them is kept apart, and looked
//! at by the policy of each.

use cartwheel::bucket::Bucket;
use cartwheel::message::client::RequestError;
use cartwheel_client::Error;
use cartwheel_simulation::history::BucketKey;
use cartwheel_simulation::{Cluster, Fault, Simulation, links, millis, secs};

use crate::seeds::seeds;

fn wide(name: &str) -> Bucket {
    Bucket { name: name.to_owned(), ..Bucket::default_bucket(5) }
}

#[test]
fn a_bucket_with_n_5_has_its_own_quorum_and_its_own_keys() {
    let report = Simulation::from_seed(11)
        .nodes(5)
        .client("alice", |cluster| async move {
            let client = cluster.client().await;
            let bucket = client.create_bucket(wide("carts")).await?;
            bucket.put("cart", "milk").await?;
            client.bucket().put("cart", "eggs").await?;
            cluster.until(millis(1_500)).await;
            let put = bucket.put("other cart", "bread").timeout(secs(1));
            if put.await.is_ok() {
                cluster.fail("three of five owners were down");
            }
            client.bucket().put("other cart", "bread").await.ok();
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![2, 3, 4]))
        .at(secs(4), Fault::Restart(vec![2, 3, 4]))
        .run();
    report.assert_clean();
    let cart = |bucket: &str| report.history.last[&BucketKey::new(bucket, "cart")].clone();
    assert_eq!(report.history.buckets["carts"].n, 5);
    assert_eq!(cart("carts").len(), 1);
    assert_eq!(cart("default").len(), 1);
    assert_ne!(cart("carts"), cart("default"));
}

fn carts(r: u8) -> Bucket {
    Bucket { name: "carts".to_owned(), r: r.into(), ..Bucket::default_bucket(3) }
}

#[test]
fn a_restarted_node_serves_a_bucket_created_while_it_was_down() {
    for seed in seeds() {
        Simulation::from_seed(seed)
            .named("a bucket that a node has slept through")
            .client("alice", |cluster| async move {
                cluster.until(secs(12)).await;
                let created = cluster.client_of([1], 0).await;
                let created = created.create_bucket(carts(2)).await?;
                created.put("cart", "milk").await?;
                cluster.until(secs(20)).await;
                let late = cluster.client_of([3], 0).await;
                let known = late.unrecorded().bucket("carts").get("cart").send().await?;
                assert!(!known.is_absent());
                Ok(())
            })
            .at(secs(10), Fault::Crash(vec![3]))
            .at(secs(20), Fault::Restart(vec![3]))
            .run()
            .assert_clean();
    }
}

/// A node can't say that there is no such bucket, as long as it reaches no majority that would know.
#[test]
fn a_partitioned_node_does_not_report_a_new_bucket_as_unknown() {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(1)
        .named("a bucket that a node is cut off from")
        .client("alice", |cluster| async move {
            cluster.until(secs(12)).await;
            let client = cluster.client_of([1], 0).await;
            client.create_bucket(carts(2)).await?;
            let away = cluster.client_of([3], 0).await;
            let carts = away.unrecorded().bucket("carts");
            let refusal = carts.get("cart").send().await.err();
            let refusal = refusal.as_ref().and_then(Error::refusal);
            std::assert_matches!(refusal, Some(RequestError::OwnersDown { .. }));
            cluster.until(secs(30)).await;
            assert!(carts.get("cart").send().await?.is_absent());
            Ok(())
        })
        .at(secs(10), Fault::Cut(away.clone()))
        .at(secs(25), Fault::Mend(away))
        .run()
        .assert_clean();
}

#[test]
fn a_partitioned_node_waits_once_for_a_majority_and_not_for_a_malformed_bucket() {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(1)
        .named("new buckets at a node whose links hang")
        .client("alice", |cluster| async move {
            cluster.until(secs(8)).await;
            let client = cluster.client_of([3], 0).await;
            client.create_bucket(carts(2)).await?;
            cluster.until(millis(10_010)).await;
            let name_in_use = client.create_bucket(carts(1)).await.err();
            let refusal = name_in_use.as_ref().and_then(Error::refusal);
            std::assert_matches!(refusal, Some(RequestError::LayoutRefused { .. }), "{name_in_use:?}");
            assert!(cluster.now() < millis(11_500), "refused at {:?}", cluster.now());
            let malformed = client.create_bucket(Bucket { name: "no good".to_owned(), ..carts(2) }).await.err();
            let refusal = malformed.as_ref().and_then(Error::refusal);
            std::assert_matches!(refusal, Some(RequestError::BadBucket { .. }), "{malformed:?}");
            Ok(())
        })
        .at(secs(10), Fault::Hold(away.clone()))
        .at(secs(15), Fault::Release(away))
        .run()
        .assert_clean();
}

/// The members that accept a layout have not followed it yet: a cut in this moment leaves a majority that has never heard
/// of the bucket.
#[test]
fn no_majority_reports_a_created_bucket_as_unknown() {
    let sides = || links(&[1, 2], &[3, 4, 5]);
    let (slow, sent) = (millis(200), links(&[1, 2], &[3, 4, 5]));
    Simulation::from_seed(1)
        .named("a cut between the agreement on a bucket and the news of it")
        .nodes(5)
        .client("alice", |cluster| async move {
            let (creator, other) = (cluster.client_of([1], 0).await, cluster.client_of([4], 0).await);
            cluster.until(secs(12)).await;
            let created = creator.create_bucket(carts(2)).await;
            let known = other.unrecorded().bucket("carts").get("cart").send().await;
            if created.is_ok() {
                assert!(known?.is_absent());
            }
            cluster.until(secs(35)).await;
            creator.create_bucket(carts(2)).await?;
            let known = other.unrecorded().bucket("carts").get("cart").send().await;
            assert!(known?.is_absent());
            Ok(())
        })
        .at(secs(11), Fault::SlowLinks(sides(), slow))
        .at(millis(12_060), Fault::CutOneWay(sent.clone()))
        .at(secs(13), Fault::Cut(sides()))
        .at(secs(30), Fault::Mend(sides()))
        .at(secs(30), Fault::MendOneWay(sent))
        .at(secs(30), Fault::SpeedUpLinks(sides(), slow))
        .run()
        .assert_clean();
}

/// Creates a bucket at one node at the same moment as another client, and checks the outcome.
async fn create(cluster: Cluster, node: u64, bucket: Bucket) {
    cluster.until(secs(12)).await;
    let client = cluster.client_of([node], 0).await;
    let wanted = bucket.clone();
    let created = client.create_bucket(bucket).await.map(|_| ());
    let buckets = client.unrecorded().buckets().await.unwrap_or_default();
    let known = buckets.into_iter().find(|known| known.name == "carts");
    let is_wanted = known.is_some_and(|known| known.is_policy_of(&wanted));
    if created.is_ok() != is_wanted {
        cluster.fail(format!("node {node}: {created:?}"));
    }
    if created.is_ok() {
        cluster.happened("a client that got its bucket");
    }
}

#[test]
fn concurrent_creations_of_one_bucket_name_create_one_bucket() {
    for (seed, [one, other], expected) in [(1, [2, 2], 2), (2, [2, 1], 1), (3, [1, 2], 1)] {
        let report = Simulation::from_seed(seed)
            .named("two buckets with one name")
            .client("alice", move |cluster| async move {
                create(cluster, 1, carts(one)).await;
                Ok(())
            })
            .client("bob", move |cluster| async move {
                create(cluster, 3, carts(other)).await;
                Ok(())
            })
            .run();
        report.assert_clean();
        let created = report.history.happened.get("a client that got its bucket");
        assert_eq!(created, Some(&expected), "seed {seed}");
    }
}

#[test]
fn a_request_follows_its_key_to_another_shard_after_a_truncation() {
    crate::seeds::assert_clean(crate::cases::truncations::beside_requests);
}

#[test]
fn a_closed_history_has_a_committed_transaction_that_nobody_has_resolved() {
    crate::seeds::assert_clean(crate::cases::transactions::closing_beside_intents);
}

#[test]
fn a_closed_cut_of_a_history_has_whole_transactions_and_never_changes_under_wrong_clocks() {
    crate::seeds::assert_clean(crate::cases::histories::closed_by_wrong_clocks);
}

#[test]
fn a_node_that_has_missed_a_truncation_acknowledges_no_write_to_the_deleted_bucket() {
    crate::seeds::assert_clean(crate::cases::histories::written_after_a_missed_truncation);
}

#[test]
fn the_command_that_turns_a_history_on_succeeds_only_once_every_member_has_the_policy() {
    crate::seeds::assert_clean(crate::cases::histories::turned_on_without_a_member);
}

#[test]
fn a_backup_has_exactly_the_writes_up_to_its_instant() {
    crate::seeds::assert_clean(crate::cases::histories::backed_up_beside_writes);
}

#[test]
fn a_follower_has_all_writes_of_a_deleted_bucket_and_ends_no_history_before_its_time() {
    crate::seeds::assert_clean(crate::cases::histories::followed_to_their_ends);
}

#[test]
fn a_follower_reports_no_instant_that_it_has_not_stored() {
    crate::seeds::assert_clean(crate::cases::histories::followed_after_lost_files);
}

#[test]
fn a_follower_goes_on_copying_changes_while_it_creates_a_backup() {
    crate::seeds::assert_clean(crate::cases::histories::followed_beside_a_backup);
}

#[test]
fn a_history_is_restored_and_followed_between_distant_nodes() {
    crate::seeds::assert_clean(crate::cases::history_restores::between_distant_nodes);
}

#[test]
fn restarts_while_all_clocks_are_ahead_spoil_no_restore() {
    crate::seeds::assert_clean(crate::cases::history_restores::after_restarts_with_clocks_ahead);
}

#[test]
fn clocks_that_were_all_ahead_purge_no_bucket_and_spoil_no_restore() {
    crate::seeds::assert_clean(crate::cases::history_restores::after_clocks_ahead);
}

#[test]
fn clocks_that_were_all_behind_spoil_no_restore() {
    crate::seeds::assert_clean(crate::cases::history_restores::after_clocks_behind);
}

#[test]
fn backups_and_exports_without_a_history_are_of_one_instant_also_with_a_node_down() {
    crate::seeds::assert_clean(crate::cases::copies::of_one_instant);
}

#[test]
fn an_export_is_of_one_instant_beside_a_node_that_has_missed_its_history() {
    crate::seeds::assert_clean(crate::cases::copies::beside_a_stale_node);
}

#[test]
fn a_temporary_history_refuses_no_write_and_ends_by_itself() {
    crate::seeds::assert_clean(crate::cases::copies::of_a_command_that_dies);
}

#[test]
fn a_load_fails_rather_than_drop_a_put() {
    crate::seeds::assert_clean(crate::cases::copies::loads_beside_puts);
}

#[test]
fn tombstone_gc_drops_no_record_of_a_slow_load() {
    crate::seeds::assert_clean(crate::cases::copies::loads_beside_tombstone_gc);
}

#[test]
fn the_largest_values_do_not_stop_a_history() {
    crate::seeds::assert_clean(crate::cases::history_restores::of_the_largest_values);
}

#[test]
fn a_history_that_lags_does_not_stop_the_follower_of_the_others() {
    crate::seeds::assert_clean(crate::cases::history_restores::beside_a_lagging_history);
}

#[test]
fn no_increment_waits_for_a_bucket_that_was_truncated() {
    crate::seeds::assert_clean(crate::cases::truncations::beside_increments);
}
