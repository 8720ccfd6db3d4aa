//! Restores to times that an operator has read from a right clock, after all clocks of the cluster were wrong. Each must
//! give the state of that time, or refuse (HISTORY.md, rule 23).

use std::time::Duration;

use cartwheel_backup::{BackupError, HistoryOptions, Target};
use cartwheel_client::{BucketPolicy, Client, ConflictRule};
use futures::future::try_join_all;

use super::backups::{Machine, run};
use super::cluster::Cluster;
use super::histories::connect;
use crate::history::START;
use crate::time::{millis, secs};

const BUCKET: &str = "timed";

/// The error of a timestamp that a history takes for the skew of the clocks, and a little more.
const TOLERANCE: Duration = millis(2_500);

/// The only put of a key.
struct Put {
    key: String,
    asked: Duration,
    acknowledged: Option<Duration>,
}

pub(super) async fn restore_to_true_times(cluster: Cluster, until: Duration) {
    let (puts, mut dice) = (write(&cluster, until + secs(4)).await, cluster.dice());
    // Most times after the jump are refused, so the first ones are those of early puts.
    let mut times = Vec::from_iter(puts.iter().filter_map(|put| put.acknowledged).step_by(3).take(2));
    for _ in 0..3 {
        times.push(millis(dice.below(until.as_millis() as u64 + 4_000)));
    }
    for (number, time) in times.into_iter().enumerate() {
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let copy = format!("{BUCKET}-copy-{number}");
        let restore = restored_keys(&cluster, &client, (&copy, time), &puts);
        match run(&cluster, "command: restore to a true time", restore).await {
            Some(Some(has_keys)) => check(&cluster, time, &puts, &has_keys),
            Some(None) => cluster.happened("a restore that was refused for wrong clocks"),
            None => {}
        }
        let _ = client.delete_bucket(&copy).await;
    }
}

async fn write(cluster: &Cluster, until: Duration) -> Vec<Put> {
    let (name, conflict) = (BUCKET.to_owned(), ConflictRule::Linearizable);
    let policy = BucketPolicy { name, conflict, history_ms: 3_600_000, ..BucketPolicy::default_bucket(3) };
    let policy = BucketPolicy { feed_retention_ms: 60_000, ..policy }.with_first_history();
    let (mut puts, mut dice) = (Vec::new(), cluster.dice());
    while cluster.now() < until {
        if let Some(client) = connect(cluster, &mut dice).await
            && client.create_bucket(policy.clone()).await.is_ok()
        {
            let asked = cluster.now();
            // A client that was killed has put keys too, so a count would not be unique.
            let key = asked.as_millis().to_string();
            let outcome = client.bucket(BUCKET).put(key.clone(), "value").await;
            puts.push(Put { key, asked, acknowledged: outcome.is_ok().then(|| cluster.now()) });
        }
        cluster.sleep(millis(dice.between(200, 1_000))).await;
    }
    puts
}

/// Whether the restore has each key; `None` if it has refused the time for wrong clocks.
async fn restored_keys(
    cluster: &Cluster,
    client: &Client,
    (copy, time): (&str, Duration),
    puts: &[Put],
) -> Result<Option<Vec<bool>>, BackupError> {
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let options = HistoryOptions { time_ms: Some((START + time).as_millis() as u64), ..HistoryOptions::default() };
    match cartwheel_backup::restore_history(&target, &*Machine::new(cluster), (BUCKET, copy), options).await {
        Err(BackupError::ClockStep { .. }) => return Ok(None),
        restored => restored?,
    };
    let bucket = &client.bucket(copy);
    let objects = try_join_all(puts.iter().map(async |put| bucket.get(put.key.clone()).await)).await?;
    Ok(Some(objects.iter().map(|object| !object.values.is_empty()).collect()))
}

fn check(cluster: &Cluster, time: Duration, puts: &[Put], has_keys: &[bool]) {
    cluster.happened("a restore to a true time");
    for (put, has_key) in puts.iter().zip(has_keys) {
        let is_earlier = put.acknowledged.is_some_and(|acknowledged| acknowledged + TOLERANCE < time);
        let is_later = put.asked > time + TOLERANCE;
        if is_earlier && !has_key {
            cluster.fail(format!("the restore to {time:?} lacks the key that was put at {:?}", put.asked));
        } else if is_later && *has_key {
            cluster.fail(format!("the restore to {time:?} has the key that was put at {:?}", put.asked));
        }
    }
}
