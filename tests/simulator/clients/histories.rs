//! The histories of buckets: an operator who turns them on and off, writers of one bucket, a reader, and the last look.

use std::time::Duration;

use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::limits::HISTORY_RETENTIONS_MS;
use cartwheel::message::client::HistoryClose;
use cartwheel_client::{Bucket, BucketPolicy, BucketUpdate, Change, Client, ConflictRule, Error, RequestError};
use futures::future::{OptionFuture, join, join_all, join3, join4};

use super::cluster::Cluster;
use super::dynamodb::consume_stream;
use super::history_restores::{back_up, restore};
use super::typed_worker::Workload;
use crate::checker::changes::{check_chains, check_closing, check_writes, ends_at};
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::history::{AUDITED, AuditedWrite, BucketKey, Closing, FollowedHistory, Span};
use crate::time::{millis, secs};

/// Short enough for tombstone GC to end within a run, and what the readers of feeds expect.
const FEED_RETENTION_MS: u64 = 60_000;

/// The writers move on to the next key this often, so that no later change hides a lost one.
const KEY_INTERVAL_MS: u64 = 700;

/// The writers use this many keys.
pub(super) const KEYS: u64 = 24;

/// The time in which a healed cluster drains its outboxes.
const DRAINING: Duration = secs(40);

/// In a third of the runs, the retention ends within the run.
fn has_short_retention(cluster: &Cluster) -> bool {
    Dice::new(cluster.seed, "history retention").one_in(3)
}

fn may_have_dropped_changes(cluster: &Cluster) -> bool {
    has_short_retention(cluster) || !cluster.history.borrow().wrong_clocks.is_empty()
}

/// The buckets of the newest layout that can have a history.
fn linearizable_buckets(cluster: &Cluster) -> Vec<BucketPolicy> {
    let history = cluster.history.borrow();
    let buckets = history.metadata.last().into_iter().flat_map(|(_, metadata)| &metadata.buckets);
    buckets.filter(|bucket| bucket.is_linearizable() && !bucket.name.starts_with('@')).cloned().collect()
}

pub(super) async fn connect(cluster: &Cluster, dice: &mut Dice) -> Option<Client> {
    let (serving, attempt_timeout) = (cluster.serving(), millis(*dice.pick(&[150, 400, 2_000])));
    let mut nodes = vec![*dice.pick(&serving), *dice.pick(&serving)];
    nodes.dedup();
    tokio::time::timeout(millis(500), cluster.library_client(nodes, 2, Some(attempt_timeout))).await.ok()
}

pub(super) async fn use_histories(cluster: &Cluster, features: &Features, load: &Workload) {
    let named = |role: &str| cluster.named(format!("{} of histories: {role}", cluster.name()));
    let writers = join(write(named("writer 1"), load), write(named("writer 2"), load));
    let stream = OptionFuture::from(load.has_dynamodb.then(|| consume_stream(named("consumer"), load.until)));
    let readers = join3(follow(named("reader"), load.until), close(named("closer"), load.until), stream);
    let backups = features.has(Feature::Backups).then(|| back_up(named("follower"), load.until));
    let restores = join(restore(named("restorer"), load.until), OptionFuture::from(backups));
    join4(operate(named("operator"), features, load.until), writers, readers, restores).await;
}

async fn operate(cluster: Cluster, features: &Features, until: Duration) {
    let mut dice = cluster.dice();
    let history_ms = if has_short_retention(&cluster) { *HISTORY_RETENTIONS_MS.start() } else { 3_600_000 };
    // With the shortest feed, an outage makes a drainer read all keys again.
    let feed_retention_ms = *dice.pick(&[10_000, FEED_RETENTION_MS]);
    let (begins_with_history, ends_histories) = (dice.one_in(2), dice.one_in(3));
    while cluster.now() < until {
        cluster.sleep(millis(dice.below(600))).await;
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let buckets = linearizable_buckets(&cluster);
        if buckets.iter().all(|bucket| bucket.name != AUDITED) {
            let (name, conflict) = (AUDITED.to_owned(), ConflictRule::Linearizable);
            let policy = BucketPolicy { name, conflict, feed_retention_ms, ..BucketPolicy::default_bucket(3) };
            let policy = BucketPolicy { history_ms: if begins_with_history { history_ms } else { 0 }, ..policy };
            begin(&cluster, client.create_bucket(policy.with_first_history())).await;
            continue;
        }
        let bucket = dice.pick(&buckets);
        let update = |history_ms| {
            // The bucket may be recreated meanwhile. It would then get the default feed, which keeps tombstones for an hour.
            let seen_ms = if bucket.has_feed() { bucket.feed_retention_ms } else { FEED_RETENTION_MS };
            let feed_retention_ms = (bucket.table.is_none() || !bucket.has_feed()).then_some(seen_ms);
            BucketUpdate { history_ms: Some(history_ms), feed_retention_ms, ..BucketUpdate::default() }
        };
        match dice.below(16) {
            0 if ends_histories => {
                cluster.command(
                    "command: history off",
                    &bucket.name,
                    client.update_bucket(&bucket.name, update(0)).await,
                );
            }
            1 if ends_histories && features.has(Feature::Truncations) => _ = client.truncate_bucket(AUDITED).await,
            2 if ends_histories && features.has(Feature::BucketDeletions) => _ = client.delete_bucket(AUDITED).await,
            3 => _ = client.raise_versions(&bucket.name).await,
            _ => begin(&cluster, client.update_bucket(&bucket.name, update(history_ms))).await,
        }
    }
}

async fn begin(cluster: &Cluster, command: impl Future<Output = Result<BucketPolicy, Error>>) {
    let mut span = Span::begin(cluster.now());
    let outcome = command.await;
    span.end(cluster.now(), &outcome);
    if let Ok(bucket) = outcome
        && bucket.has_history()
    {
        cluster.note(&format!("{} is on", bucket.history_name()));
        cluster.history.borrow_mut().change_logs.beginnings.push((span, bucket.history_name()));
    }
}

async fn write(cluster: Cluster, load: &Workload) {
    let mut dice = cluster.dice();
    while cluster.now() < load.until {
        cluster.sleep(millis(dice.below(load.rest_ms_max.max(200)))).await;
        if !cluster.history.borrow().has_bucket(AUDITED) {
            continue;
        }
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let (bucket, number) = (client.bucket(AUDITED), cluster.now().as_millis() as u64 / KEY_INTERVAL_MS);
        // Concurrent writes of one key share a batch, or a millisecond.
        let burst =
            Vec::from_iter((0..dice.between(1, 5)).map(|_| (number.saturating_sub(dice.below(2)), dice.below(8))));
        join_all(burst.into_iter().map(|(number, kind)| write_once(&cluster, &bucket, number, kind, load.short_ttl)))
            .await;
    }
}

async fn write_once(cluster: &Cluster, bucket: &Bucket, number: u64, kind: u64, ttl: Option<Duration>) {
    let index = cluster.history.borrow().change_logs.writes.len();
    let (key, next) = (format!("key-{}", number % KEYS), format!("key-{}", (number + 1) % KEYS));
    let value = format!("value-{index}");
    let items = match kind {
        0..3 => vec![(key.clone(), None)],
        3 => vec![(key.clone(), Some(value.clone())), (next.clone(), Some(value.clone()))],
        4 => vec![(key.clone(), Some(value.clone())), (next.clone(), None)],
        _ => vec![(key.clone(), Some(value.clone()))],
    };
    let mut write =
        AuditedWrite { span: Span::begin(cluster.now()), is_transaction: items.len() > 1, items, versions: Vec::new() };
    cluster
        .history
        .borrow_mut()
        .partitioned_keys
        .extend(write.items.iter().map(|(key, _)| BucketKey::new(AUDITED, key)));
    cluster.history.borrow_mut().change_logs.writes.push(write.clone());
    let timeout = millis(1_500);
    let version = |written: cartwheel_client::Written| Vec::from_iter(written.version);
    let outcome = match (kind, ttl) {
        (0..3, _) => bucket.delete(&key).timeout(timeout).await.map(version),
        (3 | 4, _) => {
            let second = if kind == 3 { bucket.item(&next).put(value.clone()) } else { bucket.item(&next).delete() };
            let results = bucket.client().transact([bucket.item(&key).put(value), second]).timeout(timeout).await;
            results.map(|results| results.iter().map(|result| result.version).collect())
        }
        (5, Some(ttl)) => bucket.put(&key, value).ttl(ttl / 8).timeout(timeout).await.map(version),
        _ => bucket.put(&key, value).timeout(timeout).await.map(version),
    };
    write.span.end(cluster.now(), &outcome);
    cluster.note(&format!("since {}: {:?}: {outcome:?}", write.span.asked.as_micros(), write.items));
    write.versions = outcome.unwrap_or_default();
    cluster.history.borrow_mut().change_logs.writes[index] = write;
}

/// Closes the present of the audited history, together with any others.
async fn close(cluster: Cluster, until: Duration) {
    let mut dice = cluster.dice();
    let rest_ms_max = *dice.pick(&[100, 500, 3_000]);
    while cluster.now() < until {
        cluster.sleep(millis(dice.below(rest_ms_max))).await;
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        let mut others = linearizable_buckets(&cluster);
        others.retain(|bucket| bucket.has_history() && bucket.name != AUDITED && dice.one_in(4));
        let buckets = std::iter::once(AUDITED.to_owned()).chain(others.into_iter().map(|bucket| bucket.name)).collect();
        let mut span = Span::begin(cluster.now());
        let outcome = client.ask(&HistoryClose { buckets, backed_up_ms: 0 }).await;
        span.end(cluster.now(), &outcome);
        cluster.note(&format!("since {}: {outcome:?}", span.asked.as_micros()));
        if let Ok(closed) = outcome {
            cluster.happened("a closed history");
            let closing = Closing { span, time_ms: closed.time_ms, history: closed.histories[0] };
            cluster.history.borrow_mut().change_logs.closings.push(closing);
        }
    }
}

async fn follow(cluster: Cluster, until: Duration) {
    let mut dice = cluster.dice();
    let rest_ms_max = *dice.pick(&[500, 2_000, 20_000]);
    loop {
        cluster.until(until.min(cluster.now() + millis(dice.below(rest_ms_max)))).await;
        if cluster.now() >= until {
            return;
        }
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        for bucket in linearizable_buckets(&cluster).iter().filter(|bucket| bucket.has_history()) {
            for _ in 0..4 {
                let limit = *dice.pick(&[1, 3, 1000, 1000]);
                if !matches!(read(&cluster, &client.bucket(&bucket.name), limit).await, Ok(false)) {
                    break;
                }
            }
        }
    }
}

/// Reads one batch, and returns whether the reader is caught up.
async fn read(cluster: &Cluster, bucket: &Bucket, limit: u32) -> Result<bool, Error> {
    let name = bucket.name().to_owned();
    let cursor = cluster.history.borrow_mut().change_logs.followed.entry(name.clone()).or_default().cursor.clone();
    let outcome = bucket.history().cursor(cursor.clone()).limit(limit).outage_max(Duration::ZERO).next().await;
    if let Err(error) = &outcome
        && let Some(RequestError::NotInHistory { cause, .. }) = error.refusal()
        && let Ok(cursor) = HistoryCursor::decode(&cursor)
    {
        // The simulator sees a new layout a little later than a node.
        cluster.sleep(millis(200)).await;
        if !is_gap_possible(cluster, cursor, cause) {
            cluster.fail(error.to_string());
        }
        cluster.happened("a reader of a history that had to begin again");
        cluster.history.borrow_mut().change_logs.followed.remove(&name);
    }
    let batch = outcome?;
    for Change { position, key, cause, old_version, new_version, .. } in &batch.changes {
        cluster.note(&format!("{name} {position:?}: {cause} of {key:?} from {old_version} to {new_version}"));
    }
    let history = &mut *cluster.history.borrow_mut();
    let followed = history.change_logs.followed.entry(name).or_default();
    if cursor.is_empty() {
        followed.since = cluster.now();
    }
    followed.cursor = batch.cursor;
    followed.changes.extend(batch.changes);
    Ok(batch.is_caught_up)
}

fn is_gap_possible(cluster: &Cluster, cursor: HistoryCursor, cause: &str) -> bool {
    let history = cluster.history.borrow();
    let has_ended = history.metadata.last().is_some_and(|(_, metadata)| {
        let segments = metadata.buckets.iter().find(|bucket| bucket.id == cursor.history);
        let is_source = |own: &BucketPolicy| segments.is_some_and(|segments| segments.name == own.history_name());
        metadata.deleted.contains(&cursor.history)
            || metadata.buckets.iter().any(|own| own.is_deleted() && is_source(own))
    });
    has_ended || history.rollback.is_some() || cause.contains("retention") && may_have_dropped_changes(cluster)
}

/// Fails the run unless each history becomes exactly the changes of its bucket.
pub(super) async fn audit_histories(cluster: &Cluster) {
    for policy in linearizable_buckets(cluster).iter().filter(|bucket| bucket.has_history()) {
        let bucket = cluster.library_client(cluster.serving(), 4, None).await.bucket(&policy.name);
        let until = cluster.now() + DRAINING;
        while let Err(fault) = audit(cluster, &bucket, policy).await {
            if cluster.now() > until {
                return cluster.fail(format!("in the history of {}, {fault}", policy.name));
            }
            cluster.sleep(secs(1)).await;
        }
    }
}

async fn audit(cluster: &Cluster, bucket: &Bucket, policy: &BucketPolicy) -> Result<(), String> {
    while !read(cluster, bucket, 1000).await.map_err(|error| error.to_string())? {}
    let FollowedHistory { changes, since, .. } = cluster.history.borrow().change_logs.followed[&policy.name].clone();
    let had_wrong_clocks = !cluster.history.borrow().wrong_clocks.is_empty();
    let last = check_chains(&changes, had_wrong_clocks)?;
    let objects = join_all(last.keys().map(|key| bucket.get(key).into_future())).await;
    for (change, object) in last.into_values().zip(objects) {
        let object = object.map_err(|error| error.to_string())?;
        if !ends_at(change, object.values.first(), object.version.unwrap_or(0)) {
            return Err(format!("{change:?} is the last change before {object:?}"));
        }
    }
    let is_whole = !may_have_dropped_changes(cluster);
    if policy.name == AUDITED {
        let history = cluster.history.borrow();
        let beginnings = history.change_logs.beginnings.iter();
        let own = beginnings.filter(|(span, name)| *name == policy.history_name() && !history.may_be_lost(*span));
        let begun = own.map(|(span, _)| span.ended).min().map(|begun| if is_whole { begun } else { begun.max(since) });
        let is_covered = |span: Span| begun.is_some_and(|begun| span.asked > begun) && !history.may_be_lost(span);
        check_writes(&changes, &history.change_logs.writes, is_covered)?;
        let id = HistoryCursor::decode(&history.change_logs.followed[AUDITED].cursor).ok().map(|cursor| cursor.history);
        for closing in history.change_logs.closings.iter().filter(|closing| Some(closing.history.id) == id) {
            if !history.may_be_lost(closing.span) {
                check_closing(&changes, &history.change_logs.writes, closing)?;
            }
        }
    }
    if is_whole && let Some(middle) = changes.get(changes.len() / 2) {
        compare_a_search(bucket, &changes, middle).await?;
    }
    for change in &changes {
        cluster.happened(match change.cause {
            cartwheel_client::ChangeCause::Expiry => "an expiry in a history",
            cartwheel_client::ChangeCause::Transaction => "a transaction in a history",
            _ if policy.table.is_some() => "a write of an item in a history",
            _ if policy.redis_database.is_some() => "a write of a Redis database in a history",
            _ => "a write in a history",
        });
    }
    Ok(())
}

/// A read of one key from a time on must find what the reader of all changes has found.
async fn compare_a_search(bucket: &Bucket, all: &[Change], from: &Change) -> Result<(), String> {
    let (mut search, mut found) = (bucket.history().key(&from.key).since(from.time), Vec::new());
    loop {
        let batch = search.next().await.map_err(|error| error.to_string())?;
        found.extend(batch.changes);
        if batch.is_caught_up {
            break;
        }
    }
    let expected = all.iter().filter(|change| change.key == from.key && change.time >= from.time);
    if found.iter().eq(expected) { Ok(()) } else { Err(format!("a search from {from:?} finds {found:?}")) }
}
