//! Linearizable buckets through the client library, HTTP and the command line.

use std::time::Duration;

use cartwheel_client::{Bucket, Error, RequestError, TcpConnect};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, directory};
use crate::command::{Ended, run};
use crate::force_remove::run_once_down;
use crate::http;

const PATIENCE: Duration = Duration::from_secs(60);

async fn on(cluster: &Cluster, words: &str) -> Ended {
    run(&Vec::from_iter(words.split(' ').chain(["--endpoint", &cluster.endpoint(1)]))).await
}

async fn start() -> (Cluster, Bucket) {
    let cluster = Cluster::start().await;
    on(&cluster, "bucket create locks --linearizable --ordered").await.ok();
    let bucket = cluster.client().await.bucket("locks");
    (cluster, bucket)
}

#[tokio::test]
async fn conditions_and_bounds_are_exact_with_a_majority_and_refused_without_one() {
    let (mut cluster, bucket) = start().await;
    let first = bucket.put("name", "ann").if_absent().await.unwrap();
    cluster.kill(3).await;
    let taken = RequestError::ConditionFailed { exists: true, version: first.version, value: Some("ann".into()) };
    assert_eq!(bucket.put("name", "bob").if_absent().await.unwrap_err().refusal(), Some(&taken));
    assert!(bucket.replace("name", "ann").await.unwrap().version > first.version);
    assert!(bucket.put("name", "bob").context(&first.context).await.is_err(), "a context is a condition");
    let deletes = join_all((0..5).map(|_| bucket.delete("name").send())).await;
    assert_eq!(deletes.into_iter().map(|deleted| deleted.unwrap().found).sum::<usize>(), 1);

    let calls = join_all((0..30).map(|_| bucket.counter("limit").add(1).bound(10).send())).await;
    let mut totals: Vec<_> = calls.iter().flatten().map(|admitted| admitted.total).collect();
    totals.sort_unstable();
    assert_eq!(totals, Vec::from_iter(1..=10));
    assert!(on(&cluster, "counter add locks limit --bound 10").await.failed(3).contains("bound of 10"));
    on(&cluster, "put locks limit 0 --if-value 9").await.failed(3);
    on(&cluster, "put locks limit 0 --if-value 10").await.ok();
    assert!(on(&cluster, "put default key 0 --if-version 0").await.failed(3).contains("--linearizable"));

    cluster.kill(2).await;
    let error = cluster.client_of(1).await.bucket("locks").get("limit").await.unwrap_err();
    std::assert_matches!(error.refusal(), Some(RequestError::OwnersDown { required: 2, up: 1, .. }), "{error}");
}

#[tokio::test]
async fn the_entity_tag_of_a_register_is_its_version() {
    let (cluster, bucket) = start().await;
    let address = http::address_of(&cluster.endpoint(2));
    let send = async |method: &str, headers: &[&str], body: &str| {
        http::send(&TcpConnect, &address, &format!("{method} /v1/buckets/locks/keys/k"), headers, body.as_bytes()).await
    };
    let version = bucket.put("k", "8").await.unwrap().version.unwrap();
    let refused = send("PUT", &["If-None-Match: *"], "0").await;
    assert_eq!((refused.status, refused.header("etag")), (412, &*format!("\"{version}\"")));
    assert_eq!(refused.json()["value"], "OA==");
    let unchanged = format!("If-Match: \"{version}\"");
    assert_eq!(send("PUT", &[&unchanged], "9").await.status, 204);
    assert_eq!(send("DELETE", &[&unchanged], "").await.status, 412);

    let time = format!("Cartwheel-Time: {}", refused.header("cartwheel-time"));
    let headers = ["Content-Type: application/json", "Idempotency-Key: once", &time];
    let increment = r#"{"increment_within":{"delta":1,"bound":10}}"#;
    for _attempt in 0..2 {
        assert_eq!(send("POST", &headers, increment).await.json()["total"], 10);
    }
    assert_eq!(send("POST", &[headers[0], headers[1], "Cartwheel-Time: arrival"], increment).await.status, 428);
    assert_eq!(send("POST", &headers[..1], increment).await.json()["title"], "BoundExceeded");
}

#[tokio::test]
async fn a_lock_renews_its_lease_and_ends_its_command_when_the_lease_is_lost() {
    let (cluster, bucket) = start().await;
    let lease = Duration::from_secs(3);
    let first = bucket.lock("job").lease(lease).await.unwrap();
    let refused = bucket.lock("job").wait(lease * 3 / 2).await;
    assert!(matches!(refused, Err(Error::LockHeld { .. })) && first.is_held(), "{refused:?}");
    run(&["lock", "locks", "job", "--wait", "0s", "--endpoint", &cluster.endpoints(), "--", "true"]).await.failed(75);
    let token = first.token();
    drop(first);

    let endpoints = cluster.endpoints();
    let locked = async |script| {
        run(&["lock", "locks", "job", "--lease", "3s", "--endpoint", &endpoints, "--", "sh", "-c", script]).await
    };
    let ended = locked("echo $CARTWHEEL_FENCING_TOKEN; exit 7").await;
    assert_eq!(ended.code, Some(7));
    assert!(ended.stdout.trim().parse::<u64>().unwrap() > token);
    assert!(bucket.get("job").await.unwrap().is_absent(), "the lock is released");

    let steal = async {
        while bucket.get("job").await.unwrap().is_absent() {
            sleep(Duration::from_millis(20)).await;
        }
        bucket.put("job", "thief").await.unwrap();
    };
    // The output ends only once the child of the shell has ended too.
    let both = futures::future::join(locked("trap '' TERM; sleep 600; true"), steal);
    assert!(timeout(PATIENCE, both).await.unwrap().0.failed(3).contains("lease"));
    assert_eq!(bucket.get("job").await.unwrap().value().unwrap().unwrap(), "thief");
    let plain = bucket.client().bucket("default").lock("job").await.unwrap_err();
    std::assert_matches!(plain.refusal(), Some(RequestError::NotLinearizable { .. }));
}

#[tokio::test]
async fn versions_rise_across_a_restore_a_truncation_and_an_import() {
    let (mut original, bucket) = start().await;
    let place = directory();
    let path = |name| place.path().join(name).display().to_string();
    let large = vec![7; 100_000];
    let kept = bucket.put("key", large.clone()).await.unwrap().version;
    on(&original, &format!("backup create {}", path("backups"))).await.ok();
    on(&original, &format!("export locks {}", path("locks.jsonl"))).await.ok();
    let lost = bucket.put("key", "after the backup").await.unwrap().version;
    original.kill_all().await;

    let cluster = Cluster::start().await;
    on(&cluster, &format!("restore {}", path("backups"))).await.ok();
    let bucket = cluster.client().await.bucket("locks");
    let restored = bucket.get("key").await.unwrap();
    assert!(restored.version == kept && restored.values[0].bytes == large);
    let next = bucket.put("key", "next").if_version(kept.unwrap()).await.unwrap().version;
    assert!(next > lost);

    on(&cluster, "bucket truncate locks --yes").await.ok();
    on(&cluster, &format!("import locks {}", path("locks.jsonl"))).await.ok();
    let imported = bucket.get("key").await.unwrap();
    assert!(imported.version > next && imported.values[0].bytes == large);
}

#[tokio::test]
async fn versions_rise_across_an_import_into_a_bucket_whose_rounds_are_older() {
    let (target, bucket) = start().await;
    bucket.put("key", "a trial").await.unwrap();
    let (source, original) = start().await;
    let exported = original.put("key", "holder").await.unwrap().version;
    let place = directory();
    let path = place.path().join("locks.jsonl").display().to_string();
    on(&source, &format!("export locks {path}")).await.ok();
    on(&target, &format!("import locks {path}")).await.ok();
    assert!(bucket.get("key").await.unwrap().version > exported);
}

#[tokio::test]
async fn an_import_skips_and_reports_siblings_that_the_bucket_cannot_keep() {
    let (cluster, _) = start().await;
    let place = directory();
    let path = place.path().join("carts.jsonl").display().to_string();
    for command in ["bucket create latest --conflict lww", "put default cart milk", "put default cart eggs"] {
        on(&cluster, command).await.ok();
    }
    on(&cluster, &format!("export default {path}")).await.ok();
    for bucket in ["latest", "locks"] {
        let import = on(&cluster, &format!("import {bucket} {path}")).await;
        assert_ne!(import.code, Some(0));
        assert!((import.stdout + &import.stderr).contains("it has 2 siblings"));
        assert_eq!(on(&cluster, &format!("get {bucket} cart")).await.code, Some(1));
    }
}

#[tokio::test]
async fn the_force_removal_of_a_majority_names_the_bucket_and_a_salvage_revives_no_released_lock() {
    let mut cluster = Cluster::planned();
    for node in 1..=3 {
        cluster.start_node_with(node, &["--set", "gossip.round_ms=100"]);
    }
    cluster.all_serve().await;
    // The new stores vote only after their first exchanges with all founders.
    for node in 1..=3 {
        crate::backup::until_complete(&mut cluster, node).await;
    }
    on(&cluster, "bucket create locks --linearizable").await.ok();
    let bucket = cluster.client_of(1).await.bucket("locks");
    bucket.put("name", "first").await.unwrap();
    cluster.kill(2).await;
    bucket.put("lock", "holder").await.unwrap();
    let before = bucket.put("name", "ann").await.unwrap().version;
    cluster.kill(3).await;
    let commit = ["cluster", "commit", "--without", "2", "3", "--wait", "--endpoint", &cluster.endpoint(1)];
    let plan = run_once_down(&commit).await.ok();
    assert!(plan.contains("the linearizable buckets @transactions.3, locks lose a majority"), "{plan}");
    assert!(bucket.put("name", "bob").if_value("ann").await.unwrap().version > before);
    bucket.delete("lock").await.unwrap();

    let salvaged = on(&cluster, &format!("salvage --config {} --write", cluster.config(3).display())).await.ok();
    assert!(salvaged.contains("older"), "{salvaged}");
    assert!(bucket.get("lock").await.unwrap().is_absent());
    assert_eq!(bucket.get("name").await.unwrap().value().unwrap().unwrap(), "bob");
}
