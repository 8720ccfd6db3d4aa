//! Repositories: damage, order, encryption, symbolic links, and the restore of one bucket.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use cartwheel_client::{Client, TcpConnect};
use tempfile::TempDir;

use crate::backup::{files, keys, on, put_all, start};
use crate::cluster::{Cluster, directory};
use crate::command::run;
use crate::http::{address_of, send};
use crate::writer::assert_all_found;

async fn last_backup(cluster: &Cluster) -> f64 {
    let metrics = send(&TcpConnect, &address_of(&cluster.endpoint(1)), "GET /metrics", &[], b"").await.body;
    let metrics = String::from_utf8(metrics).unwrap();
    let line = metrics.lines().find(|line| line.starts_with("cartwheel_last_backup_timestamp_seconds"));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

async fn listed(target: &str, field: &str) -> Vec<String> {
    let list = run(&["backup", "list", target, "-o", "json"]).await.json();
    list.as_array().unwrap().iter().map(|own| own[field].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn one_bad_byte_costs_one_file_and_the_next_backup_replaces_that_file() {
    let (original, partial, whole, repository) = (start(1, 4).await, start(1, 4).await, start(1, 4).await, directory());
    let (target, keys) = (repository.path().to_str().unwrap(), keys("key", 100));
    put_all(&original.client().await.bucket("default"), &keys).await;
    on(&original, &["backup", "create", target]).await.ok();
    let (path, mut bytes) = files(repository.path(), "segments").pop_first().unwrap();
    bytes[10] ^= 1;
    fs::write(&path, bytes).unwrap();

    assert!(run(&["backup", "verify", target]).await.failed(3).contains("--partial"));
    let report = on(&partial, &["restore", target, "--partial"]).await.json();
    assert!(path.ends_with(report["missing"][0]["file"].as_str().unwrap()), "{report}");
    let next = on(&original, &["backup", "create", target]).await.json();
    assert_eq!(report["records"].as_u64().unwrap() + next["records"].as_u64().unwrap(), 100);
    assert_eq!(listed(target, "state").await, ["complete", "damaged"]);

    let dry = run(&["backup", "prune", target, "--keep", "1", "--dry-run"]).await.ok();
    assert!(dry.starts_with("Would remove 1 backup") && path.exists(), "{dry}");
    run(&["backup", "delete", target, "1"]).await.ok();
    assert!(!path.exists() && files(repository.path(), "damaged").is_empty());
    on(&whole, &["restore", target]).await.ok();
    assert_all_found(&whole.client().await, 1, &keys).await;
}

#[tokio::test]
async fn backups_are_numbered_and_neither_a_late_checkpoint_nor_a_foreign_manifest_displaces_one() {
    let (original, repository) = (start(1, 4).await, directory());
    let target = repository.path().to_str().unwrap();
    assert_eq!(last_backup(&original).await, 0.0);
    for _ in 0..2 {
        on(&original, &["backup", "create", target]).await.ok();
    }
    assert!(last_backup(&original).await > 1e9);
    let ids = listed(target, "backup").await;
    assert!(ids[0].starts_with("2-") && ids[1].starts_with("1-"), "{ids:?}");
    fs::write(repository.path().join(format!("manifests/{}.000007.checkpoint", ids[0])), "late").unwrap();
    assert_eq!(listed(target, "state").await, ["complete", "complete"]);
    run(&["backup", "prune", target, "--keep", "1"]).await.ok();
    assert_eq!(files(repository.path(), "manifests").len(), 1);

    let (other, foreign) = (start(1, 4).await, directory());
    for _ in 0..3 {
        on(&other, &["backup", "create", foreign.path().to_str().unwrap()]).await.ok();
    }
    let (path, bytes) = files(foreign.path(), "manifests").pop_last().unwrap();
    fs::write(repository.path().join("manifests").join(path.file_name().unwrap()), bytes).unwrap();
    for words in [&["backup", "prune", target, "--keep", "1"][..], &["backup", "verify", target]] {
        assert!(run(words).await.failed(3).contains("backups of the clusters"));
    }
}

/// A cluster with keys, and a directory with its encrypted backup in `shop`, the key file `key`, and another, `other`.
async fn encrypted() -> (Cluster, TempDir, [String; 3]) {
    let (original, home) = (start(1, 4).await, directory());
    let [target, key, other] = ["shop", "key", "other"].map(|name| home.path().join(name).display().to_string());
    put_all(&original.client().await.bucket("default"), &keys("a-telling-key", 50)).await;
    for file in [&key, &other] {
        run(&["backup", "key", file]).await.ok();
    }
    on(&original, &["backup", "create", &target, "--key-file", &key]).await.ok();
    (original, home, [target, key, other])
}

#[tokio::test]
async fn an_encrypted_backup_shows_no_key_and_is_neither_continued_nor_deleted_without_its_key() {
    let (original, home, [target, key, other]) = encrypted().await;
    run(&["backup", "key", &key]).await.failed(3);
    let shows =
        |bytes: &Vec<u8>| ["a-telling-key", "default"].iter().any(|text| String::from_utf8_lossy(bytes).contains(text));
    assert!(!files(home.path(), "shop").values().any(shows));
    for words in [&["backup", "create", &target][..], &["backup", "delete", &target, "1"]] {
        assert!(on(&original, words).await.failed(3).contains("--key-file"));
        let refused = on(&original, &[words, &["--key-file", &other]].concat()).await.failed(3);
        assert!(refused.contains("the key of this target"), "{refused}");
    }
    let next = on(&original, &["backup", "create", &target, "--key-file", &key]).await.json();
    assert_eq!(next["records"], 0);
}

#[tokio::test]
async fn a_renamed_manifest_of_an_encrypted_backup_is_refused_and_can_be_deleted() {
    let ((_original, home, [target, key, _]), restored) = (encrypted().await, start(1, 4).await);
    let (restore, old) =
        (["restore", &target, "--key-file", &key], files(home.path(), "shop/manifests").pop_last().unwrap().1);
    fs::write(format!("{target}/manifests/9-x.manifest"), old).unwrap();
    assert!(on(&restored, &restore).await.failed(3).contains("not written under this name"));
    run(&["backup", "delete", &target, "9", "--key-file", &key]).await.ok();
    on(&restored, &restore).await.ok();
    assert_all_found(&restored.client().await, 1, &keys("a-telling-key", 50)).await;
}

#[tokio::test]
async fn a_backup_writes_through_no_symbolic_link() {
    let (original, repository, elsewhere) = (start(1, 4).await, directory(), directory());
    symlink(elsewhere.path(), repository.path().join("manifests")).unwrap();
    let refused = on(&original, &["backup", "create", repository.path().to_str().unwrap()]).await.failed(3);
    assert!(refused.contains("symbolic link") && files(elsewhere.path(), "").is_empty(), "{refused}");
}

async fn fill(client: &Client) {
    let (carts, hour) = (client.bucket("carts"), Duration::from_secs(3600));
    let first = carts.put("cart", "old").await.unwrap().context;
    carts.put("cart", "milk").context(&first).content_type("text/plain").ttl(hour).await.unwrap();
    carts.put("cart", "eggs").context(&first).await.unwrap();
    client.bucket("tags").set("post").add("rust").ttl(hour).await.unwrap();
    client.bucket("tags").set("post").add("dynamo").await.unwrap();
    for delta in [40, 2] {
        client.bucket("views").counter("post").add(delta).ttl(hour).await.unwrap();
    }
}

#[tokio::test]
async fn a_bucket_of_each_type_is_restored_into_the_running_cluster_with_siblings_and_expiry() {
    let (cluster, repository) = (start(3, 4).await, directory());
    let (target, client) = (repository.path().to_str().unwrap(), cluster.client().await);
    let buckets = [
        ("carts", "--conflict", "siblings", "cart"),
        ("tags", "--type", "set", "post"),
        ("views", "--type", "counter", "post"),
    ];
    for (name, flag, policy, _) in buckets {
        on(&cluster, &["bucket", "create", name, flag, policy]).await.ok();
    }
    fill(&client).await;
    on(&cluster, &["backup", "create", target]).await.ok();
    let values = async |bucket: &str, key| {
        let mut values = client.bucket(bucket).get(key).await.unwrap().values;
        values.sort_by_key(|value| value.bytes.clone());
        values
    };
    for (name, _, _, key) in buckets {
        let (before, restore) = (values(name, key).await, ["restore", target, "--bucket", name]);
        assert!(on(&cluster, &restore).await.failed(3).contains("has keys"));
        let copy = format!("old-{name}");
        assert_eq!(on(&cluster, &[&restore[..], &["--as", &copy]].concat()).await.json()["records"], 1);
        assert_eq!(values(&copy, key).await, before);
        on(&cluster, &["bucket", "truncate", name, "--yes"]).await.ok();
        on(&cluster, &restore).await.ok();
        assert_eq!(values(name, key).await, before);
    }
    assert!(on(&cluster, &["restore", target, "--bucket", "cart"]).await.failed(3).contains("carts"));
}

#[tokio::test]
async fn a_backup_of_another_format_is_not_called_damaged() {
    let (original, repository) = (start(1, 4).await, directory());
    let target = repository.path().to_str().unwrap();
    on(&original, &["backup", "create", target]).await.ok();
    let is_manifest = |(_, bytes): &(_, Vec<u8>)| bytes.starts_with(b"cartwheel-backup-");
    for (path, mut bytes) in files(repository.path(), "manifests").into_iter().filter(is_manifest) {
        bytes["cartwheel-backup-".len()] = b'9';
        fs::write(path, bytes).unwrap();
    }
    let error = run(&["backup", "verify", target]).await.failed(3);
    assert!(error.contains("has the format cartwheel-backup-9") && !error.contains("damaged"), "{error}");
}
