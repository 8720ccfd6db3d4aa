//! Backups of running clusters, and their restores into new clusters.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use cartwheel::message::client::MetadataExport;
use cartwheel_client::{Bucket, Client, Role};
use futures::{StreamExt, stream};
use serde_json::Value;

use crate::cluster::{Cluster, directory};
use crate::command::{Ended, program, run};
use crate::secure::{PASSWORD, Secure, eventually};
use crate::writer::{Writing, assert_all_found, value_of};

/// The most keys that are deleted during a backup. As many others stay, however long the backup takes.
const DELETED_DURING: usize = 200;

/// Starts a node that runs no anti-entropy by itself.
fn start_node(cluster: &mut Cluster, node: u16, partitions: u32) {
    let partitions = format!("ring.partitions={partitions}");
    let mut words = vec!["--set", &partitions, "--set", "repair.interval_ms=600000"];
    let is_sole_founder = cluster.endpoints() == cluster.endpoint(node);
    words.extend(is_sole_founder.then_some("--bootstrap"));
    cluster.start_node_with(node, &words);
}

pub async fn until_complete(cluster: &mut Cluster, node: u16) {
    cluster.serves(node).await;
    let client = cluster.client_of(node).await;
    eventually(async || client.repair().await.ok().filter(|own| !own.is_rebuilding)).await;
}

pub async fn start(nodes: u16, partitions: u32) -> Cluster {
    let mut cluster = Cluster::planned_of(nodes);
    (1..=nodes).for_each(|node| start_node(&mut cluster, node, partitions));
    for node in 1..=nodes {
        until_complete(&mut cluster, node).await;
    }
    cluster
}

pub async fn on(cluster: &Cluster, words: &[&str]) -> Ended {
    run(&[words, &["-o", "json", "--endpoint", &cluster.endpoints()]].concat()).await
}

pub fn keys(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number}")).collect()
}

pub async fn put_all(bucket: &Bucket, keys: &[String]) {
    let put = async |key: &String| drop(bucket.put(key, value_of(key)).await.unwrap());
    stream::iter(keys).for_each_concurrent(16, put).await;
}

pub async fn delete_all(bucket: &Bucket, keys: &[String]) {
    let delete = async |key: &String| {
        let context = bucket.get(key).await.unwrap().context;
        bucket.delete(key).context(context).await.unwrap();
    };
    stream::iter(keys).for_each_concurrent(16, delete).await;
}

async fn assert_absent(client: &Client, r: u8, keys: &[String]) {
    for key in keys {
        let object = client.bucket("default").get(key).r(r).await.unwrap();
        assert!(object.is_absent(), "{key} was deleted, and is back");
    }
}

/// Each round puts eight keys, and deletes one key. `rounds` counts the rounds that have begun.
async fn write_forever(bucket: &Bucket, deleted: &[String], rounds: &mut usize) {
    for round in 0..=usize::MAX {
        *rounds += 1;
        put_all(bucket, &keys(&format!("during-{round}"), 8)).await;
        delete_all(bucket, deleted.get(round..=round).unwrap_or_default()).await;
    }
}

/// A write during a backup is restored whole or not at all.
async fn assert_concurrent_writes(copy: &Client, contested: &[String], rounds: usize) {
    let (touched, untouched) = contested.split_at(rounds.min(DELETED_DURING));
    assert_all_found(copy, 3, untouched).await;
    let put = (0..rounds).flat_map(|round| keys(&format!("during-{round}"), 8));
    for key in put.chain(touched.iter().cloned()) {
        let object = copy.bucket("default").get(&key).r(3).await.unwrap();
        assert!(object.values.iter().all(|own| own.bytes == value_of(&key)), "{key}");
    }
}

/// The files below a folder of a repository, with their contents.
pub fn files(repository: &Path, folder: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = walkdir::WalkDir::new(repository.join(folder)).into_iter().flatten();
    let read = |entry: walkdir::DirEntry| Some((entry.path().to_owned(), fs::read(entry.path()).ok()?));
    entries.filter_map(read).collect()
}

fn number(report: &Value, field: &str) -> u64 {
    report[field].as_u64().unwrap()
}

#[tokio::test]
async fn a_backup_under_load_with_a_node_down_has_every_acknowledged_write_and_delete() {
    let (mut original, repository) = (start(3, 16).await, directory());
    let target = repository.path().to_str().unwrap();
    let (deleted, missed, contested) =
        (keys("deleted", 100), keys("missed", 100), keys("contested", 2 * DELETED_DURING));
    let first = original.client_of(1).await.bucket("default");
    put_all(&first, &[&deleted[..], &contested].concat()).await;
    // Node 3 misses writes and deletes whose hints are on node 1, which is down during the backup.
    original.kill(3).await;
    delete_all(&first, &deleted).await;
    put_all(&first, &missed).await;
    original.kill(1).await;
    assert!(on(&original, &["backup", "create", target]).await.failed(3).contains("--best-effort"));
    start_node(&mut original, 3, 16);
    until_complete(&mut original, 3).await;
    let client = original.client_of(2).await;
    let (before, during) = (Writing::start(&client, 2), client.bucket("default"));
    before.acknowledged_more(200).await;
    let written = [before.stop().await, missed].concat();
    let mut rounds = 0;
    let load = write_forever(&during, &contested[..DELETED_DURING], &mut rounds);
    let words = ["backup", "create", target];
    let report = tokio::select! {
        biased;
        ended = on(&original, &words) => ended.json(),
        () = load => unreachable!(),
    };
    assert_eq!(report["state"], "complete");
    assert!(on(&original, &["restore", target]).await.failed(3).contains("is the original"));

    let restored = start(5, 16).await;
    let outcome = on(&restored, &["restore", target]).await.json();
    assert_eq!(outcome["records"], report["records"]);
    let copy = restored.client().await;
    assert_eq!(copy.cluster().await.unwrap().restoring, None);
    assert_all_found(&copy, 3, &written).await;
    assert_absent(&copy, 3, &deleted).await;
    assert_concurrent_writes(&copy, &contested, rounds).await;
    delete_all(&copy.bucket("default"), &written[..20]).await;
    assert_absent(&copy, 3, &written[..20]).await;
    assert_all_found(&client, 2, &written[..20]).await;
    assert!(on(&restored, &["restore", target, "--resume"]).await.failed(3).contains("has records"));
    assert!(on(&restored, &["backup", "create", target]).await.failed(3).contains("has the backups of cluster"));
}

/// Removes and damages a segment of the newest backup, and puts the segment back afterwards. Then prunes the oldest of
/// three backups, and returns the freed bytes.
async fn damage_stops_pruning(cluster: &Cluster, target: &str, segment: &Path, bytes: &[u8]) -> u64 {
    let unverified = ["backup", "prune", target, "--keep", "2", "--no-verify"];
    let prune = ["backup", "prune", target, "--keep", "1"];
    fs::remove_file(segment).unwrap();
    for command in [&prune[..], &unverified] {
        let refused = on(cluster, command).await;
        assert!(refused.failed(3).contains(".segment is missing"));
    }
    fs::write(segment, vec![0; bytes.len()]).unwrap();
    let refused = on(cluster, &prune).await;
    assert!(refused.failed(3).contains("wrong checksum"));
    // The damaged backup no longer counts, so both older ones stay.
    assert_eq!(on(cluster, &unverified).await.json()["freed_bytes"], 0);
    fs::write(segment, bytes).unwrap();
    on(cluster, &["backup", "verify", target]).await.ok();
    number(&on(cluster, &unverified).await.json(), "freed_bytes")
}

#[tokio::test]
async fn an_incremental_backup_survives_pruning_and_restores_into_another_partition_count() {
    let (original, repository) = (start(1, 4).await, directory());
    let (target, client) = (repository.path().to_str().unwrap(), original.client().await);
    let (old, new) = (keys("old", 400), keys("new", 5));
    put_all(&client.bucket("default"), &old).await;
    on(&original, &["bucket", "create", "large", "--value-len-max", "4000000"]).await.ok();
    for sibling in 0..3 {
        client.bucket("large").put("longer than a frame", vec![sibling; 4_000_000]).await.unwrap();
    }
    let first = on(&original, &["backup", "create", target]).await.json();
    assert_eq!((number(&first, "records"), number(&first, "reused_bytes")), (401, 0));
    let full = on(&original, &["backup", "create", target, "--full"]).await.json();
    assert_eq!(full["bytes"], first["bytes"]);
    put_all(&client.bucket("default"), &new).await;
    delete_all(&client.bucket("default"), &old[..5]).await;
    let next = on(&original, &["backup", "create", target]).await.json();
    assert!((5..20).contains(&number(&next, "records")), "{next}");
    assert_eq!(next["reused_bytes"], first["bytes"]);

    let segments = files(repository.path(), &format!("segments/{}", next["backup"].as_str().unwrap()));
    let (segment, bytes) = segments.first_key_value().unwrap();
    let freed = damage_stops_pruning(&original, target, segment, bytes).await;
    assert_eq!(freed, first["bytes"]);
    let pruned = on(&original, &["backup", "prune", target, "--keep", "1"]).await.json();
    assert_eq!(pruned["freed_bytes"], 0);
    let listed = on(&original, &["backup", "list", target]).await.json();
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["backup"]), (1, &next["backup"]));

    let restored = start(1, 16).await;
    assert_eq!(number(&on(&restored, &["restore", target]).await.json(), "records"), 401);
    let copy = restored.client().await;
    assert_eq!(copy.buckets().await.unwrap(), client.buckets().await.unwrap());
    assert_all_found(&copy, 1, &[&old[5..], &new].concat()).await;
    assert_absent(&copy, 1, &old[..5]).await;
    let large = async |client: &Client| client.bucket("large").get("longer than a frame").await.unwrap().values;
    let siblings = large(&copy).await;
    assert!(siblings.len() == 3 && siblings == large(&client).await);
    on(&restored, &["bucket", "truncate", "large", "--yes"]).await.ok();
    on(&restored, &["restore", target, "--bucket", "large"]).await.ok();
    let loaded = large(&copy).await;
    assert!(loaded.len() == 3 && siblings.iter().all(|sibling| loaded.contains(sibling)));
}

#[tokio::test]
async fn an_incremental_backup_reuses_no_record_of_a_truncated_bucket() {
    let (original, repository) = (start(1, 4).await, directory());
    let (target, client) = (repository.path().to_str().unwrap(), original.client().await);
    on(&original, &["bucket", "create", "carts"]).await.ok();
    put_all(&client.bucket("carts"), &keys("old", 50)).await;
    on(&original, &["backup", "create", target]).await.ok();
    on(&original, &["jobs", "pause", "cleanup"]).await.ok();
    on(&original, &["bucket", "truncate", "carts", "--yes"]).await.ok();
    let kept = keys("new", 3);
    put_all(&client.bucket("default"), &kept).await;
    on(&original, &["backup", "create", target]).await.ok();

    let restored = start(1, 4).await;
    let outcome = on(&restored, &["restore", target]).await.json();
    assert_eq!(number(&outcome, "records"), 3);
    assert_all_found(&restored.client().await, 1, &kept).await;
}

/// Runs a slow command until `has_progress`, and kills it.
pub async fn interrupt(cluster: &Cluster, words: &[&str], has_progress: impl AsyncFn() -> Option<()>) {
    let mut command = program();
    command.args(words).args(["--endpoint", &cluster.endpoints()]);
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    eventually(has_progress).await;
    child.kill().await.unwrap();
}

#[tokio::test]
async fn a_killed_backup_and_a_killed_restore_are_resumed() {
    let (original, restored, repository) = (start(1, 64).await, start(1, 64).await, directory());
    let (target, keys) = (repository.path().to_str().unwrap(), keys("key", 600));
    put_all(&original.client().await.bucket("default"), &keys).await;
    interrupt(&original, &["backup", "create", target, "--rate", "20kB"], async || {
        let listed = run(&["backup", "list", target, "-o", "json"]).await.json();
        (listed[0]["files"].as_u64()? > 0).then_some(())
    })
    .await;
    assert!(on(&restored, &["restore", target]).await.failed(3).contains("is an unfinished backup"));
    let report = on(&original, &["backup", "create", target]).await.json();
    assert!(number(&report, "reused_bytes") > 0 && number(&report, "records") < 600, "{report}");

    let copy = restored.client().await;
    interrupt(&restored, &["restore", target, "--rate", "100kB"], async || {
        copy.cluster().await.ok()?.restoring.map(drop)
    })
    .await;
    assert!(on(&restored, &["restore", target]).await.failed(3).contains("--resume"));
    on(&restored, &["restore", target, "--resume"]).await.ok();
    assert_all_found(&copy, 1, &keys).await;
}

#[tokio::test]
async fn a_mistyped_command_and_a_missing_directory_are_refused() {
    run(&["backup", "ls"]).await.failed(2);
    let missing = directory().path().join("missing");
    run(&["backup", "list", missing.to_str().unwrap()]).await.failed(3);
    let refused = run(&["backup", "create", missing.join("shop").to_str().unwrap()]).await.failed(3);
    assert!(refused.contains("mount the disk") && !missing.exists(), "{refused}");
}

#[tokio::test]
async fn a_damaged_backup_is_refused_by_the_name_of_its_file_before_anything_is_written() {
    let (original, restored, repository) = (start(1, 4).await, start(1, 4).await, directory());
    let target = repository.path().to_str().unwrap();
    on(&original, &["bucket", "create", "carts"]).await.ok();
    put_all(&original.client().await.bucket("carts"), &keys("key", 50)).await;
    on(&original, &["backup", "create", target]).await.ok();
    let assert_refused = async |path: &Path, fault: &str| {
        let expected = format!("{} is {fault}", path.display());
        for words in [&["restore", target][..], &["backup", "verify", target]] {
            let error = on(&restored, words).await.failed(3);
            assert!(error.contains(&expected), "{error}");
        }
    };
    for folder in ["manifests", "segments"] {
        let (path, intact) = files(repository.path(), folder).pop_last().unwrap();
        let mut flipped = intact.clone();
        flipped[intact.len() / 2] ^= 1;
        for damaged in [&flipped, &intact[1..]] {
            fs::write(&path, damaged).unwrap();
            assert_refused(&path, "damaged").await;
        }
        fs::write(&path, intact).unwrap();
    }
    let lost: Vec<_> = files(repository.path(), "segments").into_keys().take(2).collect();
    lost.iter().for_each(|path| fs::remove_file(path).unwrap());
    let named =
        |error: String| lost.iter().filter(|path| error.contains(&format!("{} is missing", path.display()))).count();
    assert_eq!(named(on(&restored, &["restore", target]).await.failed(3)), 2);
    assert_eq!(named(on(&restored, &["backup", "verify", target]).await.failed(3)), 2);
    assert_eq!(restored.client().await.buckets().await.unwrap().len(), 1);
    // The next backup replaces the missing file, and the cluster is still empty.
    on(&original, &["backup", "create", target]).await.ok();
    assert_eq!(number(&on(&restored, &["restore", target]).await.json(), "records"), 50);
}

/// The restore is interrupted, and resumed without the flag.
async fn assert_restored_without_users(cluster: &Cluster, target: &str) {
    let client = cluster.client().await;
    let words = ["restore", target, "--without-users", "--rate", "5kB"];
    interrupt(cluster, &words, async || client.cluster().await.ok()?.restoring.map(drop)).await;
    on(cluster, &["restore", target, "--resume"]).await.ok();
    assert_eq!(client.ask(&MetadataExport {}).await.unwrap().users.len(), 1);
}

#[tokio::test]
async fn users_log_in_to_the_restored_cluster_and_no_hash_reaches_a_log() {
    let ((original, restored), repository) = (tokio::join!(Secure::start(), Secure::start()), directory());
    original.add("shop", Some((Role::Write, "default"))).await;
    put_all(&original.admin.bucket("default"), &keys("key", 50)).await;
    original.add("nightly", Some((Role::Backup, "*"))).await;
    let (target, password) = (repository.path().to_str().unwrap(), original.path("password"));
    fs::write(&password, PASSWORD).unwrap();
    let [trust, admin] = [&original, &restored].map(|secure| secure.path("admin").display().to_string());
    let login = ["--tls", &trust, "--password-file", password.to_str().unwrap(), "--user"];
    on(&original.cluster, &[&["backup", "create", target], &login[..], &["shop"]].concat()).await.failed(3);
    on(&original.cluster, &[&["backup", "create", target], &login[..], &["nightly"]].concat()).await.ok();
    let ended = on(&restored.cluster, &["restore", target, "--tls", &admin]).await;
    assert!(ended.stderr.contains("the user shop with the roles [write on default]"), "{ended:?}");
    assert_eq!(ended.json()["added_users"].as_array().unwrap().len(), 2);

    let bare = start(1, 4).await;
    assert_restored_without_users(&bare, target).await;
    let shop = restored.builder(2).login("shop", PASSWORD).build().await.unwrap();
    shop.bucket("default").put("cart", "milk").await.unwrap();
    let logs: String = (1..=3).map(|node| restored.cluster.logged(node)).collect();
    assert!(logs.contains("RestoreBegin") && !logs.contains("$argon2"), "{logs}");
}
