//! Cursors of change feeds across lost disks, layout changes, rollbacks and time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use cartwheel::message::client::{JobChange, JobKind};
use cartwheel_client::{
    BucketPolicy, BucketUpdate, Client, ConflictRule, Error, EventKind, MemberChange, MemberState, NodeId,
    RequestError, Watch,
};
use cartwheel_simulation::{Cluster, Fault, MachineFault, Simulation, links, millis, secs};
use futures::future::{join_all, try_join_all};

async fn client_of(cluster: &Cluster, nodes: &[u64]) -> Client {
    cluster.client_of(nodes.iter().copied(), 4).await.unrecorded().clone()
}

fn retention(seconds: u64) -> BucketUpdate {
    BucketUpdate { feed_retention_ms: Some(seconds * 1000), ..BucketUpdate::default() }
}

/// A bucket with 20 keys from before its feed and 20 later ones, and a watch that has read them all.
async fn watched(cluster: &Cluster, client: &Client, seconds: u64) -> Result<Watch, Error> {
    cluster.until(secs(1)).await;
    client.create_bucket(BucketPolicy { name: "news".into(), ..BucketPolicy::default_bucket(3) }).await?;
    for key in 0..40 {
        if key == 20 {
            client.update_bucket("news", retention(seconds)).await?;
        }
        client.bucket("news").put(key.to_string(), "old").w(3).await?;
    }
    let mut watch = client.bucket("news").watch().heartbeat(Duration::ZERO).outage_max(secs(3));
    assert_eq!(events(&mut watch).await?.len(), 40);
    Ok(watch)
}

async fn events(watch: &mut Watch) -> Result<Vec<String>, Error> {
    let mut events = Vec::new();
    loop {
        let changes = watch.next().await?;
        events.extend(changes.events.iter().map(|event| format!("{} {}", event.kind, event.key.escape_ascii())));
        if changes.is_caught_up {
            events.sort();
            return Ok(events);
        }
    }
}

async fn expect(cluster: &Cluster, watch: &mut Watch, expected: &[&str]) {
    match events(watch).await {
        Ok(events) if events == expected => {}
        outcome => cluster.fail(format!("expected {expected:?} at {:?}, got {outcome:?}", cluster.now())),
    }
}

async fn expect_stale(cluster: &Cluster, watch: &mut Watch, word: &str) {
    let outcome = events(watch).await;
    match outcome.as_ref().err().and_then(Error::refusal) {
        Some(RequestError::StaleCursor { cause }) if cause.contains(word) => {}
        _ => cluster.fail(format!("expected a stale cursor ({word}), got {outcome:?}")),
    }
}

fn with_fast_gc(seed: u64) -> Simulation {
    Simulation::from_seed(seed).configure(|config| {
        config.ring.partitions = 8;
        config.repair.interval_ms = 400;
        config.repair.max_write_age_ms = 6000;
        config.gossip.round_ms = 100;
    })
}

/// No log that has seen the writes is left, and tombstone GC has had time.
pub fn every_disk_is_replaced(seed: u64) -> Simulation {
    let simulation = with_fast_gc(seed).joining(1).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut watch = watched(&cluster, &client, 600).await?;
        client.bucket("news").delete("1").await?;
        client.bucket("news").replace("30", "new").await?;
        cluster.until(secs(45)).await;
        expect(&cluster, &mut watch, &["delete 1", "put 30"]).await;
        // The cursor has dropped the lost logs, and its horizon covers their dots.
        client.change_member(MemberChange { node: NodeId(4), state: MemberState::Active }).await?;
        client.commit_layout().await?;
        cluster.until(secs(55)).await;
        expect(&cluster, &mut watch, &[]).await;
        Ok(())
    });
    (1..=3).fold(simulation, |simulation, node| {
        simulation.at(secs(25 + 5 * node), Fault::Wipe(node)).at(secs(26 + 5 * node), Fault::Restart(vec![node]))
    })
}

/// Node 1 takes a write that its peers miss, and is cut off for longer than the retention.
pub fn write_of_a_minority(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let minority = client_of(&cluster, &[1]).await.bucket("news");
        let mut watch = watched(&cluster, &client_of(&cluster, &[2, 3]).await, 10).await?;
        cluster.until(secs(7)).await;
        minority.put("lonely", "new").w(1).await?;
        let mut keys = Vec::new();
        watch = watch.heartbeat(secs(1));
        let refused = async { minority.watch().outage_max(Duration::ZERO).next().await.is_err() };
        let follow = async {
            while cluster.now() < secs(50) {
                keys.extend(events(&mut watch).await?);
            }
            Ok::<_, Error>(())
        };
        let (is_refused, followed) = futures::join!(refused, follow);
        followed?;
        keys.dedup();
        assert!(is_refused && keys == ["put lonely"], "{is_refused} {keys:?}");
        Ok(())
    };
    let simulation = with_fast_gc(seed).client("reader", reader);
    simulation.at(secs(6), Fault::partition(&[1], &[2, 3])).at(secs(40), Fault::Mend(links(&[1], &[2, 3])))
}

pub fn stale_cursors(seed: u64) -> Simulation {
    with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut watch = watched(&cluster, &client, 10).await?;
        expect_stale(&cluster, &mut watch.clone().prefix("1"), "prefix").await;
        expect_stale(&cluster, &mut watch.clone().cursor(vec![7; 80]), "damaged").await;
        client.bucket("news").delete("1").await?;
        cluster.until(secs(30)).await;
        expect_stale(&cluster, &mut watch, "s old").await;
        // A longer retention brings no trimmed entry back.
        client.update_bucket("news", retention(600)).await?;
        expect_stale(&cluster, &mut watch, "was raised").await;
        watch = watch.cursor("");
        assert_eq!(events(&mut watch).await?.len(), 39);
        client.update_bucket("news", retention(0)).await?;
        client.update_bucket("news", retention(600)).await?;
        expect_stale(&cluster, &mut watch, "without the feed").await;
        watch = watch.cursor("").from_now();
        expect(&cluster, &mut watch, &[]).await;
        client.truncate_bucket("news").await?;
        expect_stale(&cluster, &mut watch, "truncation").await;
        Ok(())
    })
}

/// The cursor predates every change log, so it has no position that a trimmed entry could lie behind.
pub fn cursor_before_all_logs(seed: u64) -> Simulation {
    with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        cluster.until(secs(1)).await;
        let policy = BucketPolicy { name: "news".into(), feed_retention_ms: 10_000, ..BucketPolicy::default_bucket(3) };
        client.create_bucket(policy).await?;
        let mut watch = client.bucket("news").watch().heartbeat(Duration::ZERO).outage_max(secs(3));
        expect(&cluster, &mut watch, &[]).await;
        client.bucket("news").put("missed", "new").w(3).await?;
        cluster.until(secs(30)).await;
        client.update_bucket("news", retention(600)).await?;
        expect_stale(&cluster, &mut watch, "was raised").await;
        Ok(())
    })
}

/// Node 1 is cut off before the feed begins, so it logs nothing, and its write arrives by anti-entropy.
pub fn write_unaware_of_the_feed(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let (minority, majority) = (client_of(&cluster, &[1]).await, client_of(&cluster, &[2, 3]).await);
        cluster.until(secs(1)).await;
        majority.create_bucket(BucketPolicy { name: "news".into(), ..BucketPolicy::default_bucket(3) }).await?;
        majority.change_jobs(JobKind::Hints, JobChange::Pause).await?;
        cluster.until(secs(8)).await;
        majority.update_bucket("news", retention(600)).await?;
        let mut watch = majority.bucket("news").watch().from_now().heartbeat(Duration::ZERO).outage_max(secs(3));
        expect(&cluster, &mut watch, &[]).await;
        minority.bucket("news").put("unaware", "new").w(1).await?;
        cluster.until(secs(40)).await;
        assert!(events(&mut watch).await?.contains(&"put unaware".to_owned()));
        majority.change_jobs(JobKind::Hints, JobChange::Resume).await?;
        Ok(())
    };
    let simulation = with_fast_gc(seed).client("reader", reader);
    simulation.at(secs(4), Fault::partition(&[1], &[2, 3])).at(secs(20), Fault::Mend(links(&[1], &[2, 3])))
}

/// The first read takes several retentions, while keys that it has reported are deleted.
pub fn slow_first_read(seed: u64) -> Simulation {
    with_fast_gc(seed).at_most(secs(300)).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut watch = watched(&cluster, &client, 10).await?.cursor("").limit(3);
        let mut copy = BTreeSet::new();
        for page in 0.. {
            let changes = watch.next().await?;
            for event in changes.events {
                if event.kind == EventKind::Put {
                    copy.insert(event.key)
                } else {
                    copy.remove(&event.key)
                };
            }
            if changes.is_caught_up {
                break;
            }
            if let Some(key) = copy.first().filter(|_| page == 1 || page == 8) {
                client.bucket("news").delete(key.clone()).await?;
            }
            cluster.until(cluster.now() + secs(2)).await;
        }
        assert!(copy.len() == 38 && cluster.now() > secs(25), "{copy:?}");
        Ok(())
    })
}

/// All nodes go back to snapshots of their disks.
pub fn cursor_from_the_future(seed: u64) -> Simulation {
    let simulation = with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut watch = watched(&cluster, &client, 600).await?;
        cluster.until(secs(7)).await;
        client.bucket("news").put("undone", "new").w(3).await?;
        expect(&cluster, &mut watch, &["put undone"]).await;
        cluster.until(secs(14)).await;
        // With new logs and another watch, the tails could serve the old cursor.
        client.bucket("news").put("later", "new").w(3).await?;
        events(&mut client.bucket("news").watch()).await?;
        expect_stale(&cluster, &mut watch.heartbeat(secs(1)), "future").await;
        Ok(())
    });
    with_rollback_of_all(simulation, secs(6))
}

/// All nodes go back at 9 s to snapshots of their disks from `snapshot`.
fn with_rollback_of_all(simulation: Simulation, snapshot: Duration) -> Simulation {
    simulation
        .at(snapshot, Fault::CopyAllDisks)
        .at(secs(9), Fault::RollBackAll)
        .at(millis(10_100), Fault::Restart(vec![1, 2, 3]))
}

async fn put_keys(client: &Client, keys: Range<u32>) -> Result<(), Error> {
    for key in keys {
        client.bucket("news").put(key.to_string(), "new").w(3).await?;
    }
    Ok(())
}

fn news(retention_seconds: u64) -> BucketPolicy {
    BucketPolicy { name: "news".into(), feed_retention_ms: retention_seconds * 1000, ..BucketPolicy::default_bucket(3) }
}

/// The snapshots have no change log, so the stores begin logs that look like those of new disks.
pub fn snapshots_before_the_first_write(seed: u64) -> Simulation {
    let simulation = with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        cluster.until(secs(1)).await;
        client.create_bucket(news(600)).await?;
        cluster.until(secs(5)).await;
        put_keys(&client, 0..40).await?;
        let mut watch = client.bucket("news").watch().heartbeat(Duration::ZERO).outage_max(secs(3));
        assert_eq!(events(&mut watch).await?.len(), 40);
        cluster.until(secs(14)).await;
        expect_stale(&cluster, &mut watch.clone(), "future").await;
        // The new logs grow longer than those that the cursor has read.
        put_keys(&client, 100..200).await?;
        expect_stale(&cluster, &mut watch, "future").await;
        Ok(())
    });
    with_rollback_of_all(simulation, secs(4))
}

/// The reader lags, so its cursor is from before the snapshots, while its event has a later value.
pub fn event_newer_than_its_cursor(seed: u64) -> Simulation {
    let simulation = with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut watch = watched(&cluster, &client, 600).await?.limit(1);
        put_keys(&client, 100..110).await?;
        cluster.until(secs(7)).await;
        for key in 100..110 {
            client.bucket("news").replace(key.to_string(), "undone").w(3).await?;
        }
        assert_eq!(watch.next().await?.events[0].object.values[0].bytes, "undone");
        cluster.until(secs(14)).await;
        expect_stale(&cluster, &mut watch, "future").await;
        Ok(())
    });
    with_rollback_of_all(simulation, secs(6))
}

/// The undone keys are older than the feed, so no change log has them.
pub fn snapshots_before_the_feed(seed: u64) -> Simulation {
    let simulation = with_fast_gc(seed).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        cluster.until(secs(1)).await;
        client.create_bucket(news(0)).await?;
        cluster.until(secs(5)).await;
        put_keys(&client, 0..10).await?;
        client.update_bucket("news", retention(600)).await?;
        let mut watch = client.bucket("news").watch().heartbeat(Duration::ZERO).outage_max(secs(3));
        assert_eq!(events(&mut watch).await?.len(), 10);
        cluster.until(secs(14)).await;
        client.update_bucket("news", retention(600)).await?;
        expect_stale(&cluster, &mut watch, "without the feed").await;
        Ok(())
    });
    with_rollback_of_all(simulation, secs(4))
}

/// The tombstones are purged under the short retention, and the trimmed logs go with their disks.
pub fn raised_retention_and_new_disks(seed: u64) -> Simulation {
    let mut simulation = with_fast_gc(seed).at_most(secs(150)).client("reader", async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        let mut old = watched(&cluster, &client, 10).await?;
        for key in 0..20 {
            client.bucket("news").delete(key.to_string()).await?;
        }
        cluster.until(secs(45)).await;
        let mut recent = old.clone().cursor("");
        assert_eq!(events(&mut recent).await?.len(), 20);
        client.update_bucket("news", retention(600)).await?;
        cluster.until(secs(65)).await;
        expect_stale(&cluster, &mut old, "was raised").await;
        // The longer retention holds for a cursor that was valid when it was set.
        expect(&cluster, &mut recent, &[]).await;
        Ok(())
    });
    for node in 1..=3 {
        simulation =
            simulation.at(secs(44 + 5 * node), Fault::Wipe(node)).at(secs(45 + 5 * node), Fault::Restart(vec![node]));
    }
    simulation
}

/// The lease is from an earlier round, so its new proposer lets it last a little longer than the index of expiries says.
pub fn lease_expires_after_a_restart(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let client = client_of(&cluster, &[1, 2, 3]).await;
        cluster.until(secs(3)).await;
        let (name, conflict) = ("locks".into(), ConflictRule::Linearizable);
        let policy = BucketPolicy { name, conflict, feed_retention_ms: 60_000, ..BucketPolicy::default_bucket(3) };
        client.create_bucket(policy).await?;
        // Spread over the interval between two passes of the job `gc`.
        for key in 0..5 {
            client.bucket("locks").put(key.to_string(), "held").ttl(secs(8) + millis(200 * key)).await?;
        }
        let mut watch = client.bucket("locks").watch().heartbeat(Duration::ZERO);
        assert_eq!(events(&mut watch).await?.len(), 5);
        cluster.until(secs(17)).await;
        expect(&cluster, &mut watch, &["expire 0", "expire 1", "expire 2", "expire 3", "expire 4"]).await;
        Ok(())
    };
    let simulation = Simulation::from_seed(seed).client("reader", reader);
    simulation.at(secs(6), Fault::Crash(vec![1, 2, 3])).at(secs(7), Fault::Restart(vec![1, 2, 3]))
}

/// A linearizable bucket with the keys 0 to 19, and a watch that has read them all.
async fn watched_registers(cluster: &Cluster, client: &Client) -> Result<Watch, Error> {
    cluster.until(secs(3)).await;
    let policy = BucketPolicy {
        name: "locks".into(),
        conflict: ConflictRule::Linearizable,
        feed_retention_ms: 600_000,
        ..BucketPolicy::default_bucket(3)
    };
    client.create_bucket(policy).await?;
    cluster.until(secs(5)).await;
    for key in 0..20 {
        client.bucket("locks").put(key.to_string(), "old").await?;
    }
    let mut watch = client.bucket("locks").watch().heartbeat(Duration::ZERO);
    assert_eq!(events(&mut watch).await?.len(), 20);
    Ok(watch)
}

/// Node 3 is rebuilt, so it has only copies. Once node 2 is down, the first get of each key writes the key again.
pub fn rewrite_of_copies(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let client = client_of(&cluster, &[1]).await;
        let mut watch = watched_registers(&cluster, &client).await?;
        client.bucket("locks").delete("0").await?;
        expect(&cluster, &mut watch, &["delete 0"]).await;
        cluster.until(secs(17)).await;
        for key in 0..20 {
            client.bucket("locks").get(key.to_string()).await?;
        }
        expect(&cluster, &mut watch, &[]).await;
        Ok(())
    };
    let simulation = with_fast_gc(seed).client("reader", reader);
    simulation.at(secs(8), Fault::Wipe(3)).at(secs(9), Fault::Restart(vec![3])).at(secs(16), Fault::Kill(vec![2]))
}

/// Node 3 is down while the other owners purge their tombstones, and then learns of that by anti-entropy.
pub fn purge_of_watched_registers(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let client = client_of(&cluster, &[1]).await;
        let mut watch = watched_registers(&cluster, &client).await?;
        client.update_bucket("locks", retention(30)).await?;
        for key in 0..20 {
            client.bucket("locks").delete(key.to_string()).await?;
        }
        cluster.until(secs(20)).await;
        events(&mut watch).await?;
        while cluster.now() < secs(65) {
            cluster.sleep(millis(200)).await;
            expect(&cluster, &mut watch, &[]).await;
        }
        Ok(())
    };
    let simulation = with_fast_gc(seed).client("reader", reader);
    // A watch that begins without a member can't skip what anti-entropy copies without a feed dot.
    let simulation = simulation.at(secs(4), Fault::Kill(vec![3])).at(secs(10), Fault::Restart(vec![3]));
    simulation.at(secs(35), Fault::Kill(vec![3])).at(secs(55), Fault::Restart(vec![3]))
}

/// Node 1 alone votes for new values, rewrites choose them later, and the reader never reads the log of node 1 again.
pub fn vote_chosen_by_a_rewrite(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let minority = client_of(&cluster, &[1]).await.bucket("locks");
        let majority = client_of(&cluster, &[2]).await;
        let mut watch = watched_registers(&cluster, &majority).await?;
        cluster.until(secs(8) + millis(10)).await;
        join_all((0..20).map(|key| minority.put(key.to_string(), "new").timeout(millis(500)).into_future())).await;
        expect(&cluster, &mut watch, &[]).await;
        cluster.until(secs(24)).await;
        let mut chosen = Vec::new();
        for key in 0..20 {
            if minority.get(key.to_string()).await?.values[0].bytes == "new" {
                chosen.push(format!("put {key}"));
            }
        }
        chosen.sort();
        cluster.until(secs(30)).await;
        assert!(!chosen.is_empty());
        assert_eq!(events(&mut watch).await?, chosen);
        Ok(())
    };
    with_fast_gc(seed)
        .client("reader", reader)
        .at(secs(8), Fault::partition(&[1], &[2, 3]))
        .at(secs(18), Fault::Kill(vec![3]))
        .at(secs(19), Fault::Mend(links(&[1], &[2, 3])))
        .at(secs(27), Fault::Kill(vec![1]))
        .at(secs(27), Fault::Restart(vec![3]))
}

/// Only node 3 deletes expired values, since the virtual machines of the other nodes are paused. Node 1 then serves
/// the watch by a clock that lags, and read repair brings the expiries to the other owners.
pub fn expiry_read_by_a_lagging_clock(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let client = client_of(&cluster, &[1]).await;
        let mut watch = watched(&cluster, &client, 600).await?;
        let news = client.bucket("news");
        cluster.until(secs(5)).await;
        let puts = (0..20).map(|key| news.put(format!("brief-{key}"), "value").ttl(secs(3)).w(3).into_future());
        try_join_all(puts).await?;
        let mut copy = BTreeSet::new();
        for time in [secs(6), millis(10_110), secs(20)] {
            cluster.until(time).await;
            for event in events(&mut watch).await? {
                match event.split_once(' ') {
                    Some(("put", key)) => _ = copy.insert(key.to_owned()),
                    Some((_, key)) => _ = copy.remove(key),
                    None => unreachable!("an event has a kind and a key"),
                }
            }
            let repairs = (0..20).map(|key| news.get(format!("brief-{key}")).r(3).into_future());
            join_all(repairs).await;
        }
        if !copy.is_empty() {
            cluster.fail(format!("the reader keeps expired keys: {copy:?}"));
        }
        Ok(())
    };
    let mut simulation =
        Simulation::from_seed(seed).named("an expiry that a lagging clock reads").client("reader", reader);
    for node in [1, 2] {
        simulation = simulation
            .at(millis(7_200), Fault::Machine(node, MachineFault::Suspend))
            .at(millis(10_100), Fault::Machine(node, MachineFault::LoseTime(millis(2_900))))
            .at(millis(10_100), Fault::Machine(node, MachineFault::RunAgain))
            .at(secs(12), Fault::Machine(node, MachineFault::SetClockRight));
    }
    simulation
}

/// Each side of a partition replaces some keys, and nothing repairs them. A new watch at each side reads all keys.
pub fn first_read_of_diverged_owners(seed: u64) -> Simulation {
    let reader = async |cluster: Cluster| {
        let clients = [client_of(&cluster, &[1]).await, client_of(&cluster, &[3]).await];
        let (names, mut contexts) = (["first", "second"], Vec::new());
        cluster.until(secs(1)).await;
        // A watch repairs the keys that it gets, so each has a bucket of its own.
        for name in names {
            let policy = BucketPolicy { name: name.into(), ..BucketPolicy::default_bucket(3) };
            clients[0].create_bucket(BucketPolicy { feed_retention_ms: 600_000, ..policy }).await?;
            for key in 0..12 {
                let bucket = clients[0].bucket(name);
                bucket.put(format!("{key:02}"), "old").w(3).await?;
                contexts.push((name, key, bucket.get(format!("{key:02}")).await?.context));
            }
        }
        cluster.until(secs(9)).await;
        for (name, key, context) in contexts.into_iter().filter(|(_, key, _)| *key < 8) {
            clients[key % 2].bucket(name).put(format!("{key:02}"), "new").context(context).w(1).await?;
        }
        cluster.until(secs(18)).await;
        let expected = Vec::from_iter((0..12).map(|key| if key < 8 { "new" } else { "old" }));
        for (client, name) in clients.iter().zip(names) {
            let (mut watch, mut values) = (client.bucket(name).watch().limit(5), BTreeMap::new());
            loop {
                let changes = watch.next().await?;
                for event in changes.events {
                    values.insert(event.key, event.object.values[0].bytes.clone());
                }
                if changes.is_caught_up {
                    break;
                }
            }
            if !values.values().eq(&expected) {
                cluster.fail(format!("the watch of {name} has read {values:?}"));
            }
        }
        Ok(())
    };
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .configure(|config| {
            super::without_repair(config);
            config.ring.partitions = 4;
        })
        .client("reader", reader)
        .at(secs(6), Fault::Cut(away.clone()))
        .at(secs(12), Fault::Mend(away))
}
