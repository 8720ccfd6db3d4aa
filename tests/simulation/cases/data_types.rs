//! Bucket changes, expiry, ordered keys, conditions, sets and counters, each in the execution that its rule is for.

use cartwheel_client::{Bucket, BucketPolicy, Error, JobChange, JobKind, RequestError, RequestId, ValueType};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};
use futures::TryStreamExt;
use futures::future::join_all;

/// The checker does not know this bucket: each case checks its own promise.
const BUCKET: &str = "things";

async fn at(cluster: &Cluster, node: u64) -> Bucket {
    cluster.client_of([node], 4).await.unrecorded().bucket(BUCKET)
}

async fn create(cluster: &Cluster, change: impl FnOnce(&mut BucketPolicy)) -> ClientResult {
    let mut policy = BucketPolicy { name: BUCKET.to_owned(), ..BucketPolicy::default_bucket(3) };
    change(&mut policy);
    at(cluster, 1).await.client().create_bucket(policy).await?;
    Ok(())
}

fn expect<T: PartialEq<U> + std::fmt::Debug, U: std::fmt::Debug>(cluster: &Cluster, found: &T, expected: &U) {
    if found != expected {
        cluster.fail(format!("found {found:?}, expected {expected:?}"));
    }
}

async fn values(bucket: &Bucket, key: &str) -> Result<Vec<bytes::Bytes>, Error> {
    Ok(bucket.get(key).r(3).await?.values.into_iter().map(|value| value.bytes).collect())
}

fn three_nodes(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).nodes(3).at_most(secs(200)).configure(|config| {
        config.ring.partitions = 4;
        config.repair.interval_ms = 500;
    })
}

/// Node 3 is down while the bucket is deleted and created again, and returns with the old records and hints.
pub fn recreated_bucket(seed: u64) -> Simulation {
    three_nodes(seed, "a bucket that is created again")
        .client("operator", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |_| ()).await?;
            let things = at(&cluster, 1).await;
            let old = things.put("old", "milk").w(3).await?;
            cluster.until(secs(7)).await;
            things.put("hinted", "eggs").await?;
            things.client().force_delete_bucket(BUCKET).await?;
            create(&cluster, |_| ()).await?;
            cluster.until(secs(25)).await;
            expect(&cluster, &things.keys().try_collect::<Vec<_>>().await?.len(), &0);
            expect(&cluster, &things.put("old", "tea").context(&old.context).await.is_err(), &true);
            for node in 1..=3 {
                let client = at(&cluster, node).await.client().clone();
                let scrubbed = client.counters().await?.scrubbed.map(|scrubbed| scrubbed.records);
                let hints: u64 = client.hints().await?.owners.iter().map(|owner| owner.hints).sum();
                expect(&cluster, &(scrubbed, hints), &(Some(0), 0));
            }
            Ok(())
        })
        .at(secs(5), Fault::Crash(vec![3]))
        .at(secs(12), Fault::Restart(vec![3]))
}

/// A put waits in the network while its key is put again and the bucket is truncated.
pub fn delayed_put_after_truncation(seed: u64) -> Simulation {
    let link = || vec![("node-1".to_owned(), "alice".to_owned())];
    three_nodes(seed, "a put that arrives after a truncation")
        .client("alice", |cluster| async move {
            create(&cluster, |_| ()).await?;
            let (one, two) = (at(&cluster, 1).await, at(&cluster, 2).await);
            one.get("old").await?;
            cluster.until(millis(3_100)).await;
            let _ = one.put("old", "milk").timeout(millis(300)).await;
            two.put("old", "milk").await?;
            two.client().truncate_bucket(BUCKET).await?;
            two.put("new", "tea").await?;
            cluster.until(secs(7)).await;
            expect(&cluster, &two.keys().try_collect::<Vec<_>>().await?, &["new"]);
            Ok(())
        })
        .at(secs(3), Fault::Hold(link()))
        .at(secs(5), Fault::Release(link()))
}

pub fn expiry_with_concurrent_write(seed: u64) -> Simulation {
    three_nodes(seed, "an expiry beside a concurrent write").client("alice", |cluster| async move {
        cluster.until(secs(3)).await;
        create(&cluster, |policy| policy.ttl_ms = 2000).await?;
        let things = at(&cluster, 1).await;
        things.put("both", "brief").await?;
        things.put("alone", "brief").await?;
        at(&cluster, 2).await.put("both", "lasting").no_expiry().await?;
        expect(&cluster, &values(&things, "both").await?.len(), &2);
        cluster.sleep(millis(2100)).await;
        expect(&cluster, &things.keys().try_collect::<Vec<_>>().await?, &["both"]);
        expect(&cluster, &values(&things, "alone").await?.len(), &0);
        cluster.sleep(secs(8)).await;
        expect(&cluster, &values(&things, "both").await?, &["lasting"]);
        let scrubbed = things.client().counters().await?.scrubbed;
        expect(&cluster, &scrubbed.map(|scrubbed| scrubbed.tombstones), &Some(1));
        Ok(())
    })
}

/// The index has to survive a power cut of all nodes, and to follow a join.
pub fn index_across_crashes(seed: u64) -> Simulation {
    three_nodes(seed, "an index across crashes and a join")
        .joining(1)
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |policy| policy.ordered = true).await?;
            let (things, keys) = (at(&cluster, 1).await, ["a", "b/1", "b/2", "b/3/x", "c", "d/1", "e"]);
            for key in keys {
                things.put(key, "milk").w(3).await?;
            }
            let gone = things.put("b/0", "milk").w(3).await?;
            things.delete("b/0").context(&gone.context).w(3).await?;
            cluster.until(secs(12)).await;
            expect(&cluster, &things.scan().limit(2).keys().try_collect::<Vec<_>>().await?, &keys);
            super::decommission::change(&cluster, 1, 4, cartwheel::gossip::membership::MemberState::Active).await?;
            cluster.sleep(secs(3)).await;
            let backwards = things.scan().prefix("b/").reverse().limit(1).keys();
            expect(&cluster, &backwards.try_collect::<Vec<_>>().await?, &["b/3/x", "b/2", "b/1"]);
            let pages: Vec<_> = things.scan().delimiter("/").limit(1).pages().try_collect().await?;
            let names: Vec<_> = pages.into_iter().flat_map(|page| page.keys.into_iter().chain(page.prefixes)).collect();
            expect(&cluster, &names, &["a", "b/", "c", "d/", "e"]);
            Ok(())
        })
        .at(secs(6), Fault::Crash(vec![1, 2, 3]))
        .at(secs(7), Fault::Restart(vec![1, 2, 3]))
}

pub fn racing_conditional_writes(seed: u64) -> Simulation {
    three_nodes(seed, "racing conditional writes").client("alice", |cluster| async move {
        cluster.until(secs(3)).await;
        create(&cluster, |_| ()).await?;
        let nodes = [at(&cluster, 1).await, at(&cluster, 2).await, at(&cluster, 3).await];
        let has_lost =
            |error: &Error| matches!(error.refusal(), Some(RequestError::ConditionFailed { exists: true, .. }));
        let losers = |outcomes: Vec<Result<_, Error>>| {
            outcomes.iter().filter(|outcome| outcome.as_ref().is_err_and(has_lost)).count()
        };
        for key in (0..10).map(|key: u8| key.to_string()) {
            let raced = join_all(nodes.iter().map(|node| node.put(&key, "first").if_absent().send())).await;
            expect(&cluster, &losers(raced), &2);
            let read = nodes[0].get(&key).await?;
            let raced = join_all(
                nodes.iter().map(|node| node.put(&key, "second").context(&read.context).if_unchanged().send()),
            )
            .await;
            expect(&cluster, &losers(raced), &2);
            expect(&cluster, &values(&nodes[1], &key).await?, &["second"]);
        }
        Ok(())
    })
}

/// Node 3 is cut off, and adds milk again while the others remove it.
pub fn remove_with_concurrent_add(seed: u64) -> Simulation {
    three_nodes(seed, "a remove beside a concurrent add")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |policy| policy.value_type = ValueType::Set).await?;
            let (phone, laptop) = (at(&cluster, 1).await.set("cart"), at(&cluster, 3).await.set("cart"));
            for item in ["milk", "eggs"] {
                laptop.add(item).w(3).await?;
            }
            cluster.until(secs(9)).await;
            laptop.add("milk").w(1).await?;
            for item in ["milk", "eggs"] {
                phone.remove(item).await?;
            }
            cluster.until(secs(25)).await;
            expect(&cluster, &values(&at(&cluster, 2).await, "cart").await?, &["milk"]);
            Ok(())
        })
        .at(secs(5), Fault::partition(&[3], &[1, 2]))
        .at(secs(15), Fault::Mend(links(&[3], &[1, 2])))
}

/// The link to node 1 is held while removes are under way. They are sent again through node 2, the elements are added
/// again, and then the first attempts arrive.
pub fn delayed_removes_after_adds(seed: u64) -> Simulation {
    let link = || vec![("node-1".to_owned(), "alice".to_owned())];
    three_nodes(seed, "removes that arrive after later adds")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |policy| policy.value_type = ValueType::Set).await?;
            let (one, two) = (at(&cluster, 1).await.set("cart"), at(&cluster, 2).await.set("cart"));
            let items: Vec<_> = (10..40_u64).map(|item| item.to_string()).collect();
            for item in &items {
                one.add(item).w(3).await?;
            }
            // Some removes have read their element, and have not deleted it yet, when the link is held.
            let removes = items.iter().zip(0..).map(async |(item, turn)| {
                cluster.until(millis(5_940 + 2 * turn)).await;
                _ = one.remove(item).timeout(millis(150)).await;
            });
            let again = async {
                cluster.until(millis(6_100)).await;
                let again = items.iter().map(async |item| two.remove(item).await.and(two.add(item).w(3).await));
                join_all(again).await
            };
            let (_, added) = futures::join!(join_all(removes), again);
            added.into_iter().try_for_each(|added| added.map(drop))?;
            cluster.until(secs(12)).await;
            expect(&cluster, &two.elements().await?, &items);
            Ok(())
        })
        .at(secs(6), Fault::Hold(link()))
        .at(secs(7), Fault::Release(link()))
}

/// An owner that has missed the first increment of a counter takes the second one.
pub fn counter_expiry_on_stale_owner(seed: u64) -> Simulation {
    three_nodes(seed, "a counter that expires as a whole")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |policy| policy.value_type = ValueType::Counter).await?;
            let two = at(&cluster, 2).await;
            for job in [JobKind::Hints, JobKind::Repair] {
                two.client().change_jobs(job, JobChange::Pause).await?;
            }
            cluster.until(secs(6)).await;
            two.counter("visits").add(100).ttl(secs(10)).await?;
            cluster.until(secs(13)).await;
            at(&cluster, 1).await.counter("visits").add(1).ttl(secs(10)).await?;
            expect(&cluster, &values(&two, "visits").await?, &["101"]);
            cluster.until(secs(18)).await;
            expect(&cluster, &values(&two, "visits").await?.len(), &0);
            for job in [JobKind::Hints, JobKind::Repair] {
                two.client().change_jobs(job, JobChange::Resume).await?;
            }
            Ok(())
        })
        .at(secs(5), Fault::Crash(vec![1]))
        .at(secs(8), Fault::Restart(vec![1]))
}

/// An owner has missed the adds that filled a set, a remove that made room, and the first attempt of a retried add.
pub fn set_limit_on_stale_owner(seed: u64) -> Simulation {
    three_nodes(seed, "the limit of a set at a stale owner")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            create(&cluster, |policy| (policy.value_type, policy.siblings_max) = (ValueType::Set, 2)).await?;
            let two = at(&cluster, 2).await;
            for job in [JobKind::Hints, JobKind::Repair] {
                two.client().change_jobs(job, JobChange::Pause).await?;
            }
            two.set("emptied").add_all(["milk", "eggs"]).w(3).await?;
            cluster.until(secs(6)).await;
            let id = RequestId::new(7);
            two.set("refilled").add("tea").request_id(id).await?;
            two.set("refilled").remove("tea").await?;
            for key in ["filled", "refilled"] {
                two.set(key).add_all(["milk", "eggs"]).await?;
            }
            two.set("emptied").remove("milk").await?;
            cluster.until(secs(13)).await;
            let one = at(&cluster, 1).await;
            let mut is_full = Vec::new();
            for key in ["filled", "emptied"] {
                let error = one.set(key).add("tea").await.err();
                is_full.push(matches!(error.as_ref().and_then(Error::refusal), Some(RequestError::SetFull { .. })));
            }
            expect(&cluster, &is_full, &[true, false]);
            one.set("refilled").add("tea").request_id(id).await?;
            for key in ["filled", "refilled"] {
                expect(&cluster, &values(&two, key).await?, &["eggs", "milk"]);
            }
            expect(&cluster, &values(&two, "emptied").await?, &["eggs", "tea"]);
            for job in [JobKind::Hints, JobKind::Repair] {
                two.client().change_jobs(job, JobChange::Resume).await?;
            }
            Ok(())
        })
        .at(secs(5), Fault::Crash(vec![1]))
        .at(secs(8), Fault::Restart(vec![1]))
}

/// Each restart draws new origins, whose versions the owners fold while they all increment.
pub fn counter_across_restarts(seed: u64) -> Simulation {
    const RESTARTS: u64 = 14;
    let mut run = three_nodes(seed, "a counter across restarts");
    for round in 0..RESTARTS {
        run = run
            .at(secs(6 + 4 * round), Fault::Kill(vec![1, 2, 3]))
            .at(secs(7 + 4 * round), Fault::Restart(vec![1, 2, 3]));
    }
    run.configure(|config| {
        config.ring.partitions = 4;
        config.repair.interval_ms = 500;
        config.repair.max_write_age_ms = 6000;
    })
    .client("alice", move |cluster| async move {
        let (mut acknowledged, mut attempted) = (0, 0);
        let lives = (1..=RESTARTS).map(|life| 5 + 4 * life);
        for time in [4].into_iter().chain(lives).chain([100, 101]) {
            cluster.until(secs(time)).await;
            if attempted == 0 {
                create(&cluster, |policy| policy.value_type = ValueType::Counter).await?;
            }
            let nodes = [at(&cluster, 1).await, at(&cluster, 2).await, at(&cluster, 3).await];
            let outcomes = join_all(nodes.iter().map(|node| node.counter("visits").add(1).send())).await;
            attempted += 3;
            acknowledged += outcomes.iter().filter(|outcome| outcome.is_ok()).count() as i64;
        }
        let total = at(&cluster, 2).await.counter("visits").get().await?;
        if !(acknowledged..=attempted).contains(&total) || acknowledged < 18 {
            cluster.fail(format!("the total is {total} after {acknowledged} of {attempted} increments"));
        }
        Ok(())
    })
}
