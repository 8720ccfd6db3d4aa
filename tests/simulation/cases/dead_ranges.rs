//! Queries of partition keys with many tombstones (TRANSACTIONS.md, "Dead ranges").

use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::client::Query;
use cartwheel::version::ConflictRule;
use cartwheel_client::{Bucket, Error};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};
use futures::future::{join_all, try_join_all};

/// The bucket `jobs` through the nodes 1 and 2.
async fn jobs(cluster: &Cluster) -> Result<[Bucket; 2], Error> {
    let first = cluster.client_of([1], 0).await.unrecorded().bucket("jobs");
    let second = cluster.client_of([2], 0).await.unrecorded().bucket("jobs");
    cluster.until(secs(3)).await;
    let conflict = ConflictRule::Linearizable;
    let policy = Policy { name: "jobs".to_owned(), conflict, partitioned: true, ..Policy::default_bucket(3) };
    first.client().create_bucket(policy).await?;
    Ok([first, second])
}

/// Puts and deletes the keys `PREFIX0000` and so on.
async fn pass_through(jobs: &Bucket, prefix: &str, count: u32) -> ClientResult {
    let keys = Vec::from_iter((0..count).map(|number| format!("{prefix}{number:04}")));
    for some in keys.chunks(100) {
        try_join_all(some.iter().map(async |key| {
            let written = jobs.put(key, "job").await?;
            jobs.delete(key).context(&written.context).await
        }))
        .await?;
    }
    Ok(())
}

/// Asks for the first job, which must be `expected`. Returns the milliseconds that the query has taken.
async fn first_job(cluster: &Cluster, jobs: &Bucket, expected: &str) -> Result<u128, Error> {
    let began = cluster.now();
    let page = jobs.query("queue").limit(1).page().await?;
    if !page.items.iter().map(|item| &item.key).eq([expected]) {
        cluster.fail(format!("the first job is {expected}, but the query has found {:?}", page.items));
    }
    Ok((cluster.now() - began).as_millis())
}

/// After 1500 jobs, the next one takes one round again: also with a node down, and after writes among the tombstones.
pub fn queue_behind_its_tombstones(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).nodes(3).step(millis(2)).configure(super::without_repair);
    simulation.client("worker", async |cluster| {
        let [jobs, _] = jobs(&cluster).await?;
        jobs.put("queue/last", "job").await?;
        let mut at_first = 0;
        for _ in 0..10 {
            at_first = at_first.max(first_job(&cluster, &jobs, "queue/last").await?);
        }
        pass_through(&jobs, "queue/", 1500).await?;
        cluster.sleep(secs(1)).await;
        let behind_all = first_job(&cluster, &jobs, "queue/last").await?;
        for down in [2, 3] {
            cluster.inject(cluster.now(), Fault::Cut(links(&[down], &[1, 5 - down])));
            cluster.sleep(secs(10)).await;
            let mut best = u128::MAX;
            for _ in 0..3 {
                best = best.min(first_job(&cluster, &jobs, "queue/last").await?);
            }
            if best > at_first || behind_all <= at_first {
                cluster.fail(format!("a query took {at_first} ms at first, then {behind_all} ms, and now {best} ms"));
            }
            cluster.inject(cluster.now(), Fault::Mend(links(&[down], &[1, 5 - down])));
            cluster.sleep(secs(10)).await;
        }
        for key in ["queue/1499", "queue/0700-new", "queue/0000"] {
            jobs.put(key, "again").await?;
            first_job(&cluster, &jobs, key).await?;
        }
        Ok(())
    })
}

/// The time of each attempt ends among the tombstones, and the client follows the progress to a full page.
pub fn page_in_several_requests(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).nodes(3).step(millis(8)).configure(super::without_repair);
    simulation.client("worker", async |cluster| {
        let [jobs, _] = jobs(&cluster).await?;
        for key in ["queue/", "queue/y", "queue/z"] {
            jobs.put(key, "job").await?;
        }
        let began = cluster.now();
        jobs.query("queue").page().await?;
        let timeout = 3 * (cluster.now() - began);
        pass_through(&jobs, "queue/", 3000).await?;
        cluster.sleep(secs(1)).await;
        let began = cluster.now();
        let page = jobs.query("queue").limit(2).timeout(timeout).page().await?;
        let (keys, took) = (Vec::from_iter(page.items.iter().map(|item| &item.key)), cluster.now() - began);
        if keys != ["queue/", "queue/y"] || page.next.is_none() || took <= timeout {
            cluster.fail(format!("a page with the timeout {timeout:?} has {keys:?} after {took:?}"));
        }
        Ok(())
    })
}

/// A query that does not accept progress, as those of release 1.1, gets a full page behind tombstones.
pub fn full_page_without_progress(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).nodes(3).configure(super::without_repair);
    simulation.client("worker", async |cluster| {
        let [jobs, _] = jobs(&cluster).await?;
        pass_through(&jobs, "queue/", 20).await?;
        for key in ["queue/y", "queue/z"] {
            jobs.put(key, "job").await?;
        }
        let query = Query { bucket: "jobs".to_owned(), partition_key: "queue".into(), limit: 2, ..Query::default() };
        let page = jobs.client().ask(&query).await?;
        if page.items.len() < 2 || page.is_progress.is_some() {
            cluster.fail(format!("a page that must be full is {page:?}"));
        }
        Ok(())
    })
}

/// Node 2 misses a put in each queue, and only node 1 accepts its delete. The key lies in a dead range of node 2.
/// A query of the nodes 1 and 2 must still settle the key.
pub fn unfinished_delete_among_confirmed_ones(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).nodes(3).configure(super::without_repair);
    simulation.client("reader", async |cluster| {
        let [first, second] = jobs(&cluster).await?;
        let queues = Vec::from_iter((0..8).map(|number| format!("queue-{number}")));
        for queue in &queues {
            pass_through(&first, &format!("{queue}/"), 20).await?;
        }
        // Node 2 never hears of the keys `…/0010-late`, so they lie within its dead ranges.
        cluster.sleep(secs(1)).await;
        for queue in &queues {
            second.query(queue).page().await?;
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[2], &[1, 3])));
        cluster.sleep(secs(10)).await;
        let mut deletes = Vec::new();
        for queue in &queues {
            let key = format!("{queue}/0010-late");
            let written = first.put(&key, "open").await?;
            deletes.push(first.delete(key).context(&written.context).timeout(secs(1)).send());
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[3])));
        cluster.sleep(millis(20)).await;
        join_all(deletes).await;
        cluster.sleep(secs(10)).await;

        cluster.inject(cluster.now(), Fault::Mend(links(&[1], &[2])));
        cluster.sleep(secs(10)).await;
        let mut queried = Vec::new();
        for queue in &queues {
            queried.push(second.query(queue).page().await?.items.len());
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[2])));
        cluster.inject(cluster.now(), Fault::Mend(links(&[2], &[3])));
        cluster.sleep(secs(10)).await;
        for (queue, items) in queues.iter().zip(queried) {
            if items == 0 && !second.get(format!("{queue}/0010-late")).await?.is_absent() {
                cluster.fail(format!("a query has lacked the job of {queue}, and a later get finds it"));
            }
        }
        Ok(())
    })
}
