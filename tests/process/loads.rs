//! Imports and restores that are bulk loads.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use futures::TryStreamExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use crate::backup::{on, start};
use crate::cluster::{Cluster, directory};
use crate::command::program;
use crate::secure::eventually;

const KEYS: usize = 4000;
const KILLS: u32 = 10;

fn write_source(path: &Path) -> Vec<String> {
    let mut lines = Vec::from_iter((0..KEYS).map(|number| format!(r#"{{"key":"{number}","value":"{number:0100}"}}"#)));
    std::fs::write(path, lines.join("\n")).unwrap();
    lines.sort();
    lines
}

async fn exported(cluster: &Cluster, bucket: &str) -> Vec<String> {
    let export = crate::command::run(&["export", bucket, "-", "--endpoint", &cluster.endpoints()]).await.ok();
    let mut lines = Vec::from_iter(export.lines().map(str::to_owned));
    lines.sort();
    lines
}

async fn visible_keys(cluster: &Cluster, bucket: &str) -> usize {
    let bucket = cluster.client().await.bucket(bucket);
    eventually(async || bucket.keys().try_collect::<Vec<_>>().await.ok()).await.len()
}

/// Kills the command at random moments within `length`, and then runs it to its end, unless a killed run has committed.
async fn load_with_kills(cluster: &Cluster, words: &[&str], bucket: &str, length: Duration) {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..KILLS {
        let mut command = program();
        command.args(words).args(["--endpoint", &cluster.endpoints()]).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        sleep(length.mul_f64(random.random_range(0.0..0.9))).await;
        child.kill().await.unwrap();
        let count = visible_keys(cluster, bucket).await;
        assert!(count == 0 || count == KEYS, "{count} keys are visible");
    }
    let last = on(cluster, words).await;
    assert!(last.code == Some(0) || visible_keys(cluster, bucket).await == KEYS, "{last:?}");
}

#[tokio::test]
async fn a_load_that_is_killed_at_ten_moments_shows_no_part_and_ends_equal_to_its_source() {
    let (cluster, place) = (start(3, 4).await, directory());
    let (file, backups) = (place.path().join("source.jsonl"), place.path().join("backups"));
    let (source, file, backups) = (write_source(&file), file.to_str().unwrap(), backups.to_str().unwrap());
    for bucket in ["timed", "imported", "restored"] {
        on(&cluster, &["bucket", "create", bucket, "--linearizable"]).await.ok();
    }
    let began = Instant::now();
    on(&cluster, &["import", "timed", file]).await.ok();
    let length = began.elapsed();
    on(&cluster, &["backup", "create", backups]).await.ok();

    load_with_kills(&cluster, &["import", "imported", file], "imported", length).await;
    assert!(exported(&cluster, "imported").await == source);
    load_with_kills(&cluster, &["restore", backups, "--bucket", "timed", "--as", "restored"], "restored", length).await;
    assert!(exported(&cluster, "restored").await == source);
}

#[tokio::test]
async fn a_restore_counts_the_values_that_have_expired_since_and_can_revive_them() {
    let (cluster, place) = (start(1, 4).await, directory());
    let (backups, bucket) = (place.path().to_str().unwrap(), cluster.client().await.bucket("default"));
    // A slow machine may take longer than a time to live for the backup.
    for seconds in [2, 6, 18, 54] {
        bucket.replace("session", "open").ttl(Duration::from_secs(seconds)).await.unwrap();
        on(&cluster, &["backup", "create", backups]).await.ok();
        if !bucket.get("session").await.unwrap().is_absent() {
            break;
        }
    }
    eventually(async || bucket.get("session").await.unwrap().is_absent().then_some(())).await;
    let restore = ["restore", backups, "--bucket", "default", "--as"];
    let report = on(&cluster, &[&restore[..], &["without"]].concat()).await.json();
    assert_eq!((&report["records"], &report["expired_values"]), (&0.into(), &1.into()));
    on(&cluster, &[&restore[..], &["revived", "--revive-expired"]].concat()).await.ok();
    assert_eq!(exported(&cluster, "revived").await, [r#"{"key":"session","value":"open"}"#]);
}
