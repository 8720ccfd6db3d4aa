//! The operators who restore the audited bucket to a time: from its history, and from a backup that they follow.
//!
//! Each restore must equal the cut of the history at its time. `checker/changes.rs` checks that every cut is a prefix of a
//! serial order: the times of a key's changes don't fall, and all changes of a transaction have the same time.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::time::Duration;

use cartwheel::consensus::cdc::{CONTROL_KEY, Control};
use cartwheel::key::BucketId;
use cartwheel::message::client::{Get, HistoryClose, QuorumOptions};
use cartwheel::time::WallTime;
use cartwheel_backup::{
    BackupError, BackupOptions, Follower, HistoryOptions, Manifest, PruneOptions, Repository, RestoreOptions, Target,
    WrongClocks, ms_of,
};
use cartwheel_client::{BucketPolicy, BucketUpdate, Bytes, Change, ChangeCause, Client, Error};
use futures::future::{join, join_all, try_join_all};
use tokio::time::timeout;

use super::backups::{Machine, run};
use super::cluster::{ClientResult, Cluster};
use super::histories::{KEYS, connect};
use crate::checker::changes::cut;
use crate::dice::Dice;
use crate::history::{AUDITED, Outcome, Span};
use crate::time::{millis, secs};

const FOLLOW_INTERVAL: Duration = millis(300);

type Values = BTreeMap<Bytes, Bytes>;

/// A restore, and what it has to equal.
struct Restored {
    /// When the command, or the backup that it has read, began.
    since: Duration,
    source: BucketId,
    history: String,
    /// `None` for the last state of a deleted bucket.
    time_ms: Option<u64>,
    values: Values,
}

/// Restores from the cluster's history until a time.
pub(super) async fn restore(cluster: Cluster, until: Duration) {
    let (mut dice, machine) = (cluster.dice(), Machine::new(&cluster));
    for number in 0.. {
        cluster.sleep(millis(dice.between(500, 4_000))).await;
        if cluster.now() >= until {
            return;
        }
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let Ok(before) = client.buckets().await else { continue };
        let target = Target { client: &client, builder: &|| cluster.builder(), timeout: secs(2) };
        let deleted = before.iter().rfind(|own| own.is_deleted() && own.original_name() == AUDITED);
        let now_ms = cartwheel_backup::now_ms(&client);
        let time_ms = (deleted.is_none() || dice.one_in(2)).then(|| now_ms.saturating_sub(dice.below(3_000)));
        let (copy, since) = (format!("audited-copy-{number}"), cluster.now());
        let name = if let (Some(deleted), None) = (deleted, time_ms) { &deleted.name } else { AUDITED };
        // The cut goes by the timestamps too, so wrong clocks don't matter.
        let options = HistoryOptions { time_ms, wrong_clocks: WrongClocks::Ignore, ..HistoryOptions::default() };
        let command = cartwheel_backup::restore_history(&target, &*machine, (name, &copy), options);
        let what =
            if time_ms.is_some() { "command: restore to a time" } else { "command: restore of a deleted bucket" };
        if let Some(report) = run(&cluster, what, command).await
            && let Some(source) = before.iter().find(|own| own.name == report.source)
            && client.buckets().await.is_ok_and(|after| after.contains(source))
            && let Ok(values) = values(&client, &copy).await
        {
            let restored = Restored { since, source: source.id, history: source.history_name(), time_ms, values };
            compare(&cluster, &client, &restored).await;
        }
        let _ = client.delete_bucket(&copy).await;
    }
}

/// Follows backups, and restores from them, until a time.
pub(super) async fn back_up(cluster: Cluster, until: Duration) {
    let (mut dice, machine) = (cluster.dice(), Machine::new(&cluster));
    let repository = Repository::new("followed", machine.clone(), machine);
    let selection = BTreeSet::from_iter(dice.one_in(2).then(|| AUDITED.to_owned()));
    let options = || backup_options(selection.clone());
    let (mut follower, since) = (Follower::new(options(), FOLLOW_INTERVAL), cluster.now());
    while cluster.now() < until {
        cluster.sleep(millis(dice.below(1_500))).await;
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let target = Target { client: &client, builder: &|| cluster.builder(), timeout: secs(2) };
        match dice.below(8) {
            0 => follower = Follower::new(options(), FOLLOW_INTERVAL),
            1 => {
                _ = run(&cluster, "command: backup create", cartwheel_backup::create(&target, &repository, &options()))
                    .await
            }
            2 => {
                let options = PruneOptions { keep: 1, keep_for: Duration::ZERO, verifies: true, is_dry_run: false };
                _ = cartwheel_backup::prune(&repository, options).await
            }
            _ => {}
        }
        let Some(latest_ms) = run(&cluster, "command: backup follow", follower.step(&target, &repository)).await else {
            continue;
        };
        let earlier = cartwheel_backup::restore_point(&repository, None, Some(latest_ms - dice.below(3_000))).await;
        let manifest = match earlier {
            Ok(manifest) => Ok(manifest),
            Err(_) => cartwheel_backup::restore_point(&repository, None, Some(latest_ms)).await,
        };
        match manifest {
            Ok(manifest) => restore_backup(&cluster, (&target, &repository), &manifest, since, &mut dice).await,
            Err(error) => cluster.fail(format!("a followed instant can't be restored: {error}")),
        }
    }
}

/// Truncates one of two buckets with a history, for which the follower creates a backup. That backup is slow, and a write
/// to the other bucket must be restorable long before its end.
pub async fn follow_beside_a_backup(cluster: &Cluster, client: &Client, [kept, truncated]: [&str; 2]) -> ClientResult {
    let (mut dice, machine) = (cluster.dice(), Machine::new(cluster));
    let repository = Repository::new("followed", machine.clone(), machine);
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let slow = BackupOptions { rate: NonZeroU64::new(2_000), ..backup_options(BTreeSet::new()) };
    let mut follower = Follower::new(slow, FOLLOW_INTERVAL);
    follower.step(&target, &repository).await?;
    let first = cartwheel_backup::restore_point(&repository, None, None).await?.id;

    client.bucket(truncated).put("before", "value").await?;
    client.truncate_bucket(truncated).await?;
    for key in 0..8 {
        client.bucket(kept).put(key.to_string(), Vec::from_iter((0..4_000).map(|_| dice.below(256) as u8))).await?;
    }
    // The id of the newest backup, the buckets that have ended in it, and whether it has the two keys.
    let restorable = async || -> Result<_, Box<dyn std::error::Error>> {
        let manifest = cartwheel_backup::restore_point(&repository, None, None).await?;
        let mut has_keys = Vec::new();
        for (bucket, key) in [(kept, "late"), (truncated, "before")] {
            has_keys.push(keys_in(&repository, &manifest, bucket).await?.contains(key.as_bytes()));
        }
        Ok((manifest.id == first, Vec::from_iter(manifest.ended_buckets().into_keys()), has_keys))
    };
    let write_late = async {
        cluster.sleep(secs(3)).await;
        client.bucket(kept).put("late", "value").await?;
        cluster.sleep(secs(3)).await;
        restorable().await
    };
    let (stepped, during) = join(follower.step(&target, &repository), write_late).await;
    stepped?;
    let (during, after) = (during?, restorable().await?);
    if during != (true, vec![truncated.to_owned()], vec![true, true]) || after != (false, Vec::new(), vec![true, false])
    {
        cluster.fail(format!("a restore gets {during:?} during the follower's backup, and {after:?} after it"));
    }
    Ok(())
}

/// Creates a slow backup beside writes of new keys. It must have exactly the writes up to its instant.
pub async fn back_up_beside_writes(cluster: &Cluster, client: &Client, name: &str) -> ClientResult {
    let (mut dice, machine, bucket) = (cluster.dice(), Machine::new(cluster), client.bucket(name));
    let repository = Repository::new("backups", machine.clone(), machine);
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let slow = BackupOptions { rate: NonZeroU64::new(10_000), ..backup_options(BTreeSet::new()) };
    let write = async |dice: &mut Dice| {
        for _ in 0..50 {
            let value = Vec::from_iter((0..1_000).map(|_| dice.below(256) as u8));
            bucket.put(cluster.now().as_micros().to_string(), value).await?;
            cluster.sleep(millis(100)).await;
        }
        Ok::<_, Error>(())
    };
    write(&mut dice).await?;
    let (created, written) = join(cartwheel_backup::create(&target, &repository, &slow), write(&mut dice)).await;
    let ((manifest, _), ()) = (created?, written?);
    let instant_ms = manifest.instant.as_ref().ok_or("the backup has no instant")?.time_ms;
    let changes = all_changes(client, name).await?.into_iter().filter(|change| ms_of(change.time) <= instant_ms);
    let expected = BTreeSet::from_iter(changes.map(|change| change.key));
    let found = keys_in(&repository, &manifest, name).await?;
    if found != expected {
        cluster.fail(format!("the backup has {} keys, and the cut at its instant {}", found.len(), expected.len()));
    }
    Ok(())
}

/// Follows three buckets. The first is deleted beside its writers; the second loses its history while the third gets large writes.
pub async fn follow_ending_histories(
    cluster: &Cluster,
    client: &Client,
    [deleted, ended, busy]: [&str; 3],
) -> ClientResult {
    let machine = Machine::new(cluster);
    let repository = Repository::new("followed", machine.clone(), machine);
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let mut follower = Follower::new(backup_options(BTreeSet::new()), secs(60));
    let newest = async || cartwheel_backup::restore_point(&repository, None, None).await.map(|manifest| manifest.id);

    // The chain of a second follower has no other history, and so ends with the deleted bucket.
    let other_machine = Machine::new(cluster);
    let single = Repository::new("single", other_machine.clone(), other_machine);
    let mut single_follower = Follower::new(backup_options(BTreeSet::from([deleted.to_owned()])), secs(60));
    single_follower.step(&target, &single).await?;
    follower.step(&target, &repository).await?;
    let (backup, bucket) = (newest().await?, client.bucket(deleted));
    let write = async |writer| {
        let mut acknowledged = Vec::new();
        loop {
            let key = Bytes::from(format!("{writer}-{}", acknowledged.len()));
            if bucket.put(&key, "value").await.is_err() {
                return acknowledged;
            }
            acknowledged.push(key);
        }
    };
    let delete = async {
        cluster.sleep(millis(200)).await;
        client.delete_bucket(deleted).await
    };
    let (acknowledged, deletion) = join(join_all((0..8).map(write)), delete).await;
    deletion?;
    follower.step(&target, &repository).await?;
    let stepped = single_follower.step(&target, &single).await;
    if !matches!(stepped, Err(BackupError::NothingToFollow)) {
        cluster.fail(format!("the step after the end of the only history gives {stepped:?}"));
    }
    for (repository, id) in [(&repository, Some(backup.as_str())), (&single, None)] {
        let manifest = cartwheel_backup::restore_point(repository, id, None).await?;
        let found = keys_in(repository, &manifest, deleted).await?;
        if let Some(key) = acknowledged.iter().flatten().find(|key| !found.contains(*key)) {
            cluster.fail(format!("the restore of a deleted bucket lacks {key:?}, which was acknowledged"));
        }
    }

    cluster.sleep(secs(1)).await;
    let (before_ms, backup) = (follower.step(&target, &repository).await? - 1, newest().await?);
    client.update_bucket(ended, BucketUpdate { history_ms: Some(0), ..BucketUpdate::default() }).await?;
    // These writes fill several change files, which have the time of the last file with the ended history.
    for _ in 0..64 {
        client.bucket(busy).put("large", vec![0; 512 * 1024]).await?;
    }
    follower.step(&target, &repository).await?;
    let manifest = cartwheel_backup::restore_point(&repository, Some(&backup), Some(before_ms)).await?;
    if !manifest.ended_buckets().is_empty() {
        cluster.fail(format!("a restore to {before_ms} has buckets at later times: {:?}", manifest.ended_buckets()));
    }
    Ok(())
}

/// A follower that has lost its files must not lower the age of the newest instant before it has stored one.
pub async fn follow_after_lost_files(cluster: &Cluster, client: &Client, name: &str) -> ClientResult {
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let segments = client.buckets().await?.into_iter().find(|own| own.name == name).ok_or("no bucket")?.history_name();
    let mut times = Vec::new();
    for steps in [3, 1] {
        let machine = Machine::new(cluster);
        let repository = Repository::new("followed", machine.clone(), machine);
        let mut follower = Follower::new(backup_options(BTreeSet::new()), secs(60));
        for _ in 0..steps {
            cluster.sleep(secs(1)).await;
            follower.step(&target, &repository).await?;
        }
        let get = Get {
            bucket: segments.clone(),
            key: CONTROL_KEY,
            context: Bytes::new(),
            options: QuorumOptions::default(),
            part: None,
        };
        times.push(Control::of(&client.ask(&get).await?)?.backed_up_ms);
    }
    if times[0] == 0 || times[0] != times[1] {
        cluster.fail(format!("the nodes have the instants {times:?} before and after the loss of the files"));
    }
    Ok(())
}

async fn keys_in(repository: &Repository, manifest: &Manifest, bucket: &str) -> Result<BTreeSet<Bytes>, BackupError> {
    let keys = cartwheel_backup::values_of(repository, manifest, bucket, WallTime::BEFORE_ALL_EXPIRIES).await?;
    Ok(keys.into_iter().map(|(key, _)| key).collect())
}

/// Closes the present, and reads the whole history.
async fn all_changes(client: &Client, bucket: &str) -> Result<Vec<Change>, Error> {
    client.ask(&HistoryClose { buckets: vec![bucket.to_owned()], backed_up_ms: 0 }).await?;
    let (mut history, mut changes) = (client.bucket(bucket).history().outage_max(Duration::ZERO), Vec::new());
    loop {
        let batch = history.next().await?;
        changes.extend(batch.changes);
        if batch.is_caught_up {
            return Ok(changes);
        }
    }
}

fn backup_options(selection: BTreeSet<String>) -> BackupOptions {
    BackupOptions { selection, rate: None, is_full: false, is_best_effort: false, prepare_timeout: secs(8) }
}

async fn restore_backup(
    cluster: &Cluster,
    (target, repository): (&Target<'_>, &Repository),
    manifest: &Manifest,
    since: Duration,
    dice: &mut Dice,
) {
    let source = manifest.buckets.iter().find(|own| own.name == AUDITED && manifest.is_at_instant(own.id));
    let (Some(source), Some(instant)) = (source, &manifest.instant) else {
        return;
    };
    let values = if dice.one_in(3) {
        let copy = format!("audited-copy-at-{}", cluster.now().as_micros());
        let options = RestoreOptions {
            rate: None,
            resumes: false,
            is_partial: false,
            has_users: false,
            expired: Default::default(),
        };
        let command = cartwheel_backup::restore_bucket(target, repository, manifest, (AUDITED, &copy), &options);
        let is_restored = run(cluster, "command: restore of a backup to a time", command).await.is_some();
        let values = if is_restored { values(target.client, &copy).await.ok() } else { None };
        let _ = target.client.delete_bucket(&copy).await;
        values
    } else {
        let read = cartwheel_backup::values_of(repository, manifest, AUDITED, WallTime::BEFORE_ALL_EXPIRIES).await;
        let read = read.inspect_err(|error| cluster.fail(format!("a followed backup can't be read: {error}")));
        read.ok().map(|keys| keys.into_iter().map(|(key, values)| (key, values[0].bytes.clone())).collect())
    };
    if let Some(values) = values {
        let (history, time_ms) =
            (source.history_name(), Some(*instant.ended.get(&source.id).unwrap_or(&instant.time_ms)));
        let restored = Restored { since, source: source.id, history, time_ms, values };
        compare(cluster, target.client, &restored).await;
        if let Some(ended_ms) = instant.ended.get(&source.id) {
            let _ = timeout(secs(10), check_end(cluster, target.client, &restored, *ended_ms)).await;
        }
    }
}

/// Fails the run if a followed history, which the cluster still has, was ended before an acknowledged write.
async fn check_end(cluster: &Cluster, client: &Client, restored: &Restored, ended_ms: u64) -> Result<(), Error> {
    let is_source = |own: &BucketPolicy| own.id == restored.source && own.history_name() == restored.history;
    let Some(source) = client.buckets().await?.into_iter().find(|own| is_source(own) && own.is_deleted()) else {
        return Ok(());
    };
    let changes = all_changes(client, &source.name).await?;
    let (mut span, history) = (Span::begin(restored.since), cluster.history.borrow());
    span.end(cluster.now(), &Ok::<_, Error>(()));
    let acknowledged = history.change_logs.writes.iter().filter(|write| write.span.outcome == Outcome::Acknowledged);
    let values = acknowledged.flat_map(|write| &write.items).filter_map(|(_, value)| value.as_ref());
    let values = BTreeSet::from_iter(values.map(String::as_bytes));
    let is_acknowledged = |change: &&Change| change.new.as_ref().is_some_and(|new| values.contains(&new.bytes[..]));
    let lost = changes.iter().filter(is_acknowledged).find(|change| ms_of(change.time) > ended_ms);
    let lost = lost.filter(|_| !history.may_be_lost(span));
    drop(history);
    if let Some(change) = lost {
        cluster.fail(format!("the follower has ended {} at {ended_ms}, before {change:?}", source.name));
    }
    Ok(())
}

async fn objects(client: &Client, bucket: &str) -> Result<BTreeMap<Bytes, Option<cartwheel_client::Value>>, Error> {
    let bucket = &client.bucket(bucket);
    let get = async |number| {
        let key = Bytes::from(format!("key-{number}"));
        bucket.get(&key).await.map(|object| (key, object.values.into_iter().next()))
    };
    Ok(try_join_all((0..KEYS).map(get)).await?.into_iter().collect())
}

async fn values(client: &Client, bucket: &str) -> Result<Values, Error> {
    Ok(objects(client, bucket).await?.into_iter().filter_map(|(key, value)| Some((key, value?.bytes))).collect())
}

/// Fails the run unless a restore equals its cut. Does nothing if the history can't be read now, or no longer has the cut.
async fn compare(cluster: &Cluster, client: &Client, restored: &Restored) {
    let Ok(Ok(Some(expected))) = timeout(secs(10), expected(client, restored)).await else {
        return;
    };
    let mut span = Span::begin(restored.since);
    span.end(cluster.now(), &Ok::<_, Error>(()));
    // A rollback of all nodes gives the history other changes.
    if cluster.history.borrow().may_be_lost(span) {
        return;
    }
    cluster.happened("a restore that equals its cut");
    for (key, value) in expected {
        let found = restored.values.get(&key);
        let may_have_expired = found.is_none() && value.as_ref().is_some_and(|value| value.expires.is_some());
        if found != value.as_ref().map(|value| &value.bytes) && !may_have_expired {
            let Restored { time_ms, since, .. } = restored;
            cluster.fail(format!(
                "the restore to {time_ms:?} since {since:?} has {found:?} for {key:?}, and its cut {value:?}"
            ));
        }
    }
}

async fn expected(
    client: &Client,
    restored: &Restored,
) -> Result<Option<BTreeMap<Bytes, Option<cartwheel_client::Value>>>, Error> {
    let is_source = |own: &BucketPolicy| own.id == restored.source && own.history_name() == restored.history;
    let Some(source) = client.buckets().await?.into_iter().find(is_source) else {
        return Ok(None);
    };
    // A key without a change in the history has the value that it has now.
    let mut values = objects(client, &source.name).await?;
    let changes = all_changes(client, &source.name).await?;
    let close = HistoryClose { buckets: vec![source.name.clone()], backed_up_ms: 0 };
    let earliest_ms = client.ask(&close).await?.histories[0].earliest_ms;
    let has_cut = restored.time_ms.is_none_or(|time_ms| earliest_ms.is_some_and(|earliest_ms| earliest_ms <= time_ms));
    if !has_cut || !client.buckets().await?.contains(&source) {
        return Ok(None);
    }
    let deleted_ms = source.deletion.as_ref().map_or(0, |deletion| deletion.time_ms);
    values.extend(cut(&changes, |change: &Change| match restored.time_ms {
        Some(time_ms) => ms_of(change.time) <= time_ms,
        None => change.cause != ChangeCause::Expiry || ms_of(change.time) <= deleted_ms,
    }));
    Ok(Some(values))
}
