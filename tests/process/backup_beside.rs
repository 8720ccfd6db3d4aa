//! Backups and restores beside the commands of operators and the requests of clients.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::{SliceRead, SliceWrite};
use cartwheel_client::{Attempt, AttemptError, RequestError};
use futures::{StreamExt, stream};
use tokio::time::sleep;

use crate::backup::{interrupt, keys, on, put_all, start, until_complete};
use crate::cluster::{Cluster, directory};
use crate::command::run;
use crate::secure::eventually;
use crate::writer::{assert_all_found, value_of};

async fn is_unhealthy(cluster: &Cluster) -> Option<()> {
    (on(cluster, &["health"]).await.code != Some(0)).then_some(())
}

#[tokio::test]
async fn gc_and_clients_wait_for_a_restore_whatever_the_operator_resumes() {
    let (original, repository, keys) = (start(1, 64).await, directory(), keys("key", 600));
    let target = repository.path().to_str().unwrap();
    let bucket = original.client().await.bucket("default");
    // The dedup id of a replaced value makes GC close its origin.
    let replace = async |key: &String| {
        let old = bucket.put(key, "old").await.unwrap().context;
        bucket.put(key, value_of(key)).context(old).await.unwrap();
    };
    stream::iter(&keys).for_each_concurrent(16, replace).await;
    on(&original, &["backup", "create", target]).await.ok();
    let mut restored = Cluster::planned_of(3);
    for node in 1..=3 {
        let settings = ["ring.partitions=64", "repair.interval_ms=200", "repair.max_write_age_ms=1000"];
        restored.start_node_with(node, &settings.map(|setting| ["--set", setting]).concat());
    }
    for node in 1..=3 {
        until_complete(&mut restored, node).await;
    }
    eventually(async || is_unhealthy(&restored).await.is_none().then_some(())).await;
    let copy = restored.client().await;
    let operator = async {
        eventually(async || is_unhealthy(&restored).await).await;
        on(&restored, &["jobs", "resume", "gc"]).await.ok();
        let (health, bucket) = (on(&restored, &["health"]).await, copy.bucket("default"));
        let get = bucket.get("key-1").timeout(Duration::from_millis(500)).await;
        (health, get, on(&restored, &["jobs"]).await.ok())
    };
    let words = ["restore", target, "--rate", "25kB"];
    let (outcome, (health, get, jobs)) = tokio::join!(on(&restored, &words), operator);
    assert_eq!(outcome.json()["records"], 600);
    assert_all_found(&copy, 3, &keys).await;
    assert!(health.stdout.contains("restoring") && health.stdout.contains("unavailable"));
    // The client retries until its deadline, which may cut the last attempt short.
    let error = get.unwrap_err();
    let is_restoring = |own: &Attempt| matches!(own.cause, AttemptError::Refused(RequestError::Restoring { .. }));
    assert!(error.attempts().iter().any(is_restoring), "{error}");
    assert!(!jobs.contains("paused"), "{jobs}");
}

#[tokio::test]
async fn a_restore_does_not_end_while_the_cluster_differs_from_the_backup() {
    let (original, restored, repository) = (start(1, 16).await, start(1, 16).await, directory());
    let (target, client, copy) =
        (repository.path().to_str().unwrap(), original.client().await, restored.client().await);
    put_all(&client.bucket("default"), &keys("key", 200)).await;
    on(&original, &["backup", "create", target]).await.ok();
    put_all(&client.bucket("default"), &keys("later", 200)).await;
    let n = client.buckets().await.unwrap()[0].n;
    let read = SliceRead {
        partition: 0,
        n,
        leaves: (0, 1024),
        after: Bytes::new(),
        bytes_max: u32::MAX,
        keyspace: None,
        keys: Vec::new(),
    };
    let foreign = SliceWrite { partition: 0, n, records: client.ask(&read).await.unwrap().records, keyspace: None };
    let refused = client.ask(&foreign).await.unwrap_err();
    assert!(refused.to_string().contains("only during a restore"), "{refused}");

    interrupt(&restored, &["restore", target, "--rate", "10kB"], async || is_unhealthy(&restored).await).await;
    copy.ask(&foreign).await.unwrap();
    let error = on(&restored, &["restore", target, "--resume"]).await.failed(3);
    assert!(error.contains("differs from the backup"), "{error}");
    assert!(is_unhealthy(&restored).await.is_some());
}

#[tokio::test]
async fn a_backup_records_a_bucket_that_is_truncated_meanwhile_as_empty() {
    let (original, repository, keys) = (start(1, 64).await, directory(), keys("key", 400));
    let (target, carts) = (repository.path().to_str().unwrap(), original.client().await.bucket("carts"));
    on(&original, &["bucket", "create", "carts"]).await.ok();
    put_all(&original.client().await.bucket("default"), &keys[..7]).await;
    put_all(&carts, &keys).await;
    let operator = async {
        while run(&["backup", "list", target]).await.stdout.matches("unfinished").count() == 0 {
            sleep(Duration::from_millis(50)).await;
        }
        on(&original, &["bucket", "truncate", "carts", "--yes"]).await.ok();
        put_all(&carts, &keys).await;
    };
    let words = ["backup", "create", target, "--rate", "15kB"];
    let (backup, ()) = tokio::join!(on(&original, &words), operator);
    assert!(backup.stderr.contains("carts was truncated"), "{}", backup.stderr);
    backup.ok();
    let restored = start(1, 4).await;
    assert_eq!(on(&restored, &["restore", target]).await.json()["records"], 7);
    assert!(on(&restored, &["bucket", "list"]).await.ok().contains("carts"));
    on(&original, &["backup", "create", target]).await.ok();
    assert_eq!(on(&start(1, 4).await, &["restore", target]).await.json()["records"], 407);
}
