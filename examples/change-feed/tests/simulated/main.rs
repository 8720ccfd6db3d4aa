//! Tests of the change feed in a simulated cluster.

mod following;

use std::collections::BTreeSet;

use cartwheel::node::NodeId;
use cartwheel_client::Client;
use cartwheel_simulation::{Cluster, Fault, Simulation, links, millis, secs};
use change_feed::{Change, Changes, ChangesSince, Cursor};

fn simulation(seed: u64, settings: &str) -> Simulation {
    let simulation = Simulation::from_seed(seed).at_most(secs(240));
    simulation.extension(change_feed::extension(), settings)
}

/// Repeats the request until there is a reply: the node may be down or cut off.
async fn ask(client: &Client, node: u64, cursor: Option<Cursor>) -> Changes {
    let since = ChangesSince { node: NodeId(node), cursor, limit: 7 };
    loop {
        match client.ask(&since).await {
            Ok(changes) => return changes,
            Err(_) => tokio::time::sleep(millis(100)).await,
        }
    }
}

/// Reads the whole feed of a node.
async fn whole(client: &Client, node: u64) -> Vec<Change> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        match ask(client, node, cursor).await {
            Changes::Since(changes, _) if changes.is_empty() => return all,
            Changes::Since(changes, next) => {
                all.extend(changes);
                cursor = Some(next);
            }
            Changes::BeginAgain(oldest) => {
                all.push(Change::Missed);
                cursor = Some(oldest);
            }
        }
    }
}

fn keys(changes: &[Change]) -> BTreeSet<String> {
    let keys = changes.iter().filter_map(|change| match change {
        Change::Accepted(_, key) => Some(String::from_utf8_lossy(key).into_owned()),
        Change::Missed => None,
    });
    keys.collect()
}

/// Writes keys one after the other, and returns the acknowledged ones.
async fn write(cluster: &Cluster, keys: std::ops::Range<u32>) -> BTreeSet<String> {
    let bucket = cluster.client().await.bucket();
    let mut acknowledged = BTreeSet::new();
    for key in keys {
        let key = format!("key {key:03}");
        if bucket.put(key.clone(), "value").await.is_ok() {
            acknowledged.insert(key);
        }
        cluster.sleep(millis(300)).await;
    }
    acknowledged
}

#[test]
fn every_node_returns_the_changes_of_every_node() {
    let report = simulation(1, "keep = 100").client("reader", |cluster| async move {
        let written = write(&cluster, 0..20).await;
        assert_eq!(written.len(), 20);
        for asked in 1..=3 {
            let client = cluster.client_of([asked], 4).await;
            for node in 1..=3 {
                let seen = whole(client.unrecorded(), node).await;
                assert_eq!(seen[0], Change::Missed, "the feed starts with a gap");
                assert_eq!(keys(&seen[1..]), written, "node {node} by node {asked}");
            }
        }
        Ok(())
    });
    report.run().assert_clean();
}

#[test]
fn a_cursor_continues_the_feed_until_it_is_too_old() {
    let report = simulation(2, "keep = 10").client("reader", |cluster| async move {
        let client = cluster.client().await;
        write(&cluster, 0..5).await;
        let Changes::Since(_, cursor) = ask(client.unrecorded(), 1, None).await else {
            return Err("no cursor was given".into());
        };
        let written = write(&cluster, 5..9).await;
        let Changes::Since(changes, _) = ask(client.unrecorded(), 1, Some(cursor)).await else {
            return Err("the cursor is still valid".into());
        };
        assert_eq!(keys(&changes), written);
        write(&cluster, 9..30).await;
        let too_old = ask(client.unrecorded(), 1, Some(cursor)).await;
        let Changes::BeginAgain(oldest) = too_old else {
            return Err(format!("the cursor is too old: {too_old:?}").into());
        };
        let Changes::Since(changes, _) = ask(client.unrecorded(), 1, Some(oldest)).await else {
            return Err("the oldest cursor is valid".into());
        };
        assert!(keys(&changes).contains("key 020"), "{changes:?}");
        Ok(())
    });
    report.run().assert_clean();
}

#[test]
fn the_feed_of_a_partitioned_node_has_the_records_it_gets_afterwards() {
    let cut = || links(&[3], &[1, 2]);
    let report = simulation(3, "keep = 100").client("reader", |cluster| async move {
        cluster.until(secs(2)).await;
        let client = cluster.client_of([1, 2], 4).await;
        client.bucket().put("while it is away", "value").await?;
        cluster.until(secs(8)).await;
        // A read of all owners repairs the stale one, which accepts the record.
        client.bucket().get("while it is away").r(3).await?;
        loop {
            let seen = whole(client.unrecorded(), 3).await;
            if keys(&seen).contains("while it is away") {
                return Ok(());
            }
            cluster.sleep(millis(100)).await;
        }
    });
    let report = report.at(secs(1), Fault::Cut(cut()));
    report.at(secs(6), Fault::Mend(cut())).run().assert_clean();
}

/// Follows a node to the end of its feed.
async fn follow(client: &Client, node: u64, mut cursor: Cursor) -> (Cursor, BTreeSet<String>) {
    let mut seen = BTreeSet::new();
    loop {
        match ask(client, node, Some(cursor)).await {
            Changes::Since(changes, next) if changes.is_empty() => return (next, seen),
            Changes::Since(changes, next) => {
                seen.extend(keys(&changes));
                cursor = next;
            }
            Changes::BeginAgain(_) => panic!("the cursor is still valid"),
        }
    }
}

async fn from_the_oldest(client: &Client, node: u64, cursor: Option<Cursor>) -> Cursor {
    match (ask(client, node, cursor).await, cursor) {
        (Changes::Since(_, next), None) => next,
        (Changes::BeginAgain(oldest), Some(_)) => oldest,
        (reply, _) => panic!("not from the oldest: {reply:?}"),
    }
}

#[test]
fn a_cursor_from_before_a_rollback_is_refused_at_any_later_position() {
    let report = simulation(5, "keep = 1000").client("follower", |cluster| async move {
        let client = cluster.client_of([2, 3], 4).await;
        let client = client.unrecorded();
        let cursor = from_the_oldest(client, 1, None).await;
        write(&cluster, 0..10).await;
        let (cursor, seen) = follow(client, 1, cursor).await;
        assert_eq!(seen.len(), 10);
        // The feed is rolled back to before the cursor, and then grows beyond it.
        cluster.until(secs(8)).await;
        let written = write(&cluster, 10..40).await;
        let cursor = from_the_oldest(client, 1, Some(cursor)).await;
        let (_, seen) = follow(client, 1, cursor).await;
        assert!(seen.is_superset(&written), "{seen:?}");
        Ok(())
    });
    let report = report.at(secs(1), Fault::CopyDisk(1));
    let report = report.at(secs(7), Fault::RollBack(1));
    let report = report.at(millis(7200), Fault::Restart(vec![1]));
    report.run().assert_clean();
}

#[test]
fn a_failed_write_of_the_feed_invalidates_all_cursors() {
    let report = simulation(6, "keep = 1000").client("follower", |cluster| async move {
        let client = cluster.client().await;
        let cursor = from_the_oldest(client.unrecorded(), 1, None).await;
        cluster.until(secs(2)).await;
        client.bucket().put("not written down", "value").w(3).await?;
        cluster.sleep(secs(1)).await;
        let cursor = from_the_oldest(client.unrecorded(), 1, Some(cursor)).await;
        let written = write(&cluster, 0..5).await;
        let (_, seen) = follow(client.unrecorded(), 1, cursor).await;
        assert!(seen.is_superset(&written), "the feed continues: {seen:?}");
        assert!(!seen.contains("not written down"));
        Ok(())
    });
    let fault = Fault::UnreadableData { node: 1, times: 1 };
    report.at(secs(2), fault).run().assert_clean();
}
