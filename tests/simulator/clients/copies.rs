//! Readers that keep copies of buckets by their change feeds. At rest each copy must equal its bucket.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cartwheel_client::{
    Bucket, BucketPolicy, BucketUpdate, Bytes, Client, ConflictRule, Error, EventKind, Object, RequestError,
};
use futures::TryStreamExt;
use futures::future::join_all;

use super::cluster::{ClientResult, Cluster};
use super::idle::check_idle_cluster;
use super::typed_worker::TypedLoad;
use crate::dice::{Dice, seed_of};
use crate::faults::FaultKind;
use crate::feature::{Feature, Features};
use crate::history::{BucketCopy, Command, History};
use crate::time::{millis, secs};

/// A bucket whose keys get few writes each, so that no later event hides a lost one.
pub(super) const WATCHED: &str = "watched";

/// Short enough for tombstone GC to end within a run.
const RETENTION: Duration = secs(60);

/// The key with the number n is first written at n times this interval, or later.
const KEY_INTERVAL_MS: u64 = 400;

/// The keys of [`WATCHED`] that a watch with `from_now` follows.
const FROM_NOW_PREFIX: &str = "c";

/// How long the faults may keep a new store from its peers.
const REBUILD_TIME: Duration = secs(10);

/// How long a node may serve watches from the cached tail of a member that has lost power.
const TAIL_LAG: Duration = secs(3);

type Shared = Rc<RefCell<BucketCopy>>;

/// Writes to [`WATCHED`] and follows all buckets, until the other clients are done. The copies outlive a crash.
pub async fn keep_copies(cluster: Cluster, features: Features, TypedLoad(load): TypedLoad) -> ClientResult {
    if cluster.history.borrow().copies.is_empty() {
        let has_wrong_clocks =
            [FaultKind::ClockJump, FaultKind::LongClockError, FaultKind::AllClocksJump].map(Feature::Fault);
        let has_wrong_clocks = has_wrong_clocks.into_iter().any(|fault| features.has(fault));
        let watched = [("", 1), ("b", 1), ("", 2), ("a0", 1), (FROM_NOW_PREFIX, 1)]
            .map(|(prefix, shares)| (WATCHED, prefix, shares));
        let typed = load.buckets.iter().map(|bucket| (bucket.name(), "", 1));
        let copies = watched.into_iter().chain(typed).map(|(bucket, prefix, shares)| {
            let shares = vec![Default::default(); shares];
            let is_from_now = prefix == FROM_NOW_PREFIX;
            Rc::new(RefCell::new(BucketCopy { bucket, prefix, has_wrong_clocks, is_from_now, shares }))
        });
        cluster.history.borrow_mut().copies = copies.collect();
    }
    let copies = cluster.history.borrow().copies.clone();
    let shares = copies.iter().flat_map(|copy| (0..copy.borrow().shares.len()).map(move |share| (copy, share)));
    let readers = shares
        .enumerate()
        .map(|(number, (copy, share))| follow(cluster.named(format!("{} {number}", cluster.name())), copy, share));
    let done = async {
        write(&cluster, load.until, load.short_ttl).await;
        while !cluster.progress.is_one_at_work() {
            cluster.sleep(millis(200)).await;
        }
        if features.has(Feature::Idle) {
            check_idle_cluster(&cluster).await;
        }
    };
    tokio::select! {
        biased;
        () = done => {}
        _ = join_all(readers) => {}
    }
    Ok(())
}

async fn connect(cluster: &Cluster, dice: &mut Dice) -> Option<Client> {
    let node = *dice.pick(&cluster.serving());
    tokio::time::timeout(millis(500), cluster.library_client(vec![node], 1, None)).await.ok()
}

async fn write(cluster: &Cluster, until: Duration, ttl: Option<Duration>) {
    let rules = [ConflictRule::Siblings, ConflictRule::Siblings, ConflictRule::Lww, ConflictRule::Linearizable];
    let conflict = *Dice::new(cluster.seed, WATCHED).pick(&rules);
    let feed_retention_ms = RETENTION.as_millis() as u64;
    let policy = BucketPolicy { name: WATCHED.into(), conflict, feed_retention_ms, ..BucketPolicy::default_bucket(3) };
    let mut dice = cluster.dice();
    while cluster.now() < until {
        let Some(client) = connect(cluster, &mut dice).await else { continue };
        if !cluster.history.borrow().has_bucket(WATCHED) {
            let _ = client.create_bucket(policy.clone()).await;
        }
        let bucket = client.bucket(WATCHED);
        for _ in 0..6 {
            let number = (cluster.now().as_millis() as u64 / KEY_INTERVAL_MS).saturating_sub(dice.below(3));
            let key = format!("{}{number}", dice.pick(&["a", "b", "c"]));
            let time = cluster.now().as_micros() as u64;
            // Between zones, the first kind of value is compressed, and the second stays long enough to be relayed.
            let value = match number % 4 {
                0 => time.to_string().repeat(200),
                1 => String::from_iter((0..80).map(|part| format!("{:016x}", seed_of(time + part, WATCHED)))),
                _ => time.to_string(),
            };
            // Any outcome is allowed: the copies are compared with the bucket, and not with the writes.
            let _ = match (dice.below(5), ttl) {
                (0, _) => bucket.delete(key).timeout(millis(300)).await,
                (1, Some(ttl)) => bucket.put(key, value).ttl(ttl).timeout(millis(300)).await,
                (2, _) => bucket.replace(key, value).timeout(millis(300)).await,
                _ => bucket.put(key, value).timeout(millis(300)).await,
            };
            cluster.sleep(millis(dice.below(100))).await;
        }
    }
}

/// Reads a few batches from one node, rests, and turns to another node.
async fn follow(cluster: Cluster, copy: &Shared, share: usize) {
    let mut dice = cluster.dice();
    let rest_ms_max = *dice.pick(&[300, 2000, 2000, 15_000]);
    loop {
        cluster.sleep(millis(dice.below(rest_ms_max))).await;
        let Some(client) = connect(&cluster, &mut dice).await else { continue };
        for _ in 0..dice.between(1, 10) {
            let (limit, wait) = (*dice.pick(&[1, 3, 1000, 1000]), millis(*dice.pick(&[0, 1500, 1500])));
            if read(&cluster, &client, (copy, share), limit, wait).await.is_err() {
                break;
            }
        }
    }
}

/// Applies one batch to a copy, and returns whether the copy is caught up.
async fn read(
    cluster: &Cluster,
    client: &Client,
    (copy, index): (&Shared, usize),
    limit: u32,
    wait: Duration,
) -> Result<bool, Error> {
    let BucketCopy { bucket, prefix, is_from_now, shares, .. } = copy.borrow().clone();
    let began = cluster.now();
    let watch = client.bucket(bucket).watch().share(index as u16, shares.len() as u16);
    let watch = if prefix.len() > 1 { watch.key(prefix) } else { watch.prefix(prefix) };
    let watch = if is_from_now { watch.from_now() } else { watch };
    let mut watch = watch.cursor(shares[index].cursor.clone()).limit(limit).heartbeat(wait).outage_max(Duration::ZERO);
    let outcome = watch.next().await;
    match outcome.as_ref().err().and_then(Error::refusal) {
        Some(RequestError::NoFeed { .. }) => {
            let update = BucketUpdate { feed_retention_ms: Some(RETENTION.as_millis() as u64), ..Default::default() };
            client.update_bucket(bucket, update).await?;
        }
        Some(RequestError::StaleCursor { cause }) => {
            if !is_stale(cluster, &copy.borrow(), index, cause) {
                cluster.fail(format!("the cursor of {bucket} {cause}"));
            }
            cluster.happened("a watch that had to read all again");
            copy.borrow_mut().shares[index] = Default::default();
        }
        _ => {}
    }

    let changes = outcome?;
    let share = &mut copy.borrow_mut().shares[index];
    if changes.is_caught_up || share.cursor.is_empty() {
        share.caught_up = began;
    }
    if share.cursor.is_empty() {
        (share.asked, share.started) = (began, cluster.now());
    }
    share.cursor = changes.cursor;
    for event in changes.events {
        cluster.note(&format!("{bucket}: {} {:?} {:?}", event.kind, event.key, values(&event.object)));
        cluster.happened(if event.kind == EventKind::Expire { "an event of an expiry" } else { "an event of a write" });
        share.keys.insert(event.key, values(&event.object));
    }
    share.keys.retain(|_, values| !values.is_empty());
    Ok(changes.is_caught_up)
}

/// Whether the cause for which a node refuses a cursor has happened in this run.
fn is_stale(cluster: &Cluster, copy: &BucketCopy, index: usize, cause: &str) -> bool {
    let (history, share) = (cluster.history.borrow(), &copy.shares[index]);
    if history.rollback.is_some_and(|rollback| share.asked <= rollback.at) {
        true
    } else if cause.contains("truncation") {
        let empties = |command: &Command| command.empties.is_some_and(|emptied| emptied.name() == copy.bucket);
        history.commands.iter().any(empties)
    } else if cause.contains("a forced commit") {
        history.forced_commit.is_some_and(|at| share.asked <= at + TAIL_LAG)
    } else if cause.contains("from the future") {
        // A majority of three owners takes two nodes.
        history.rolled_back.values().filter(|at| **at >= share.asked).count() >= 2
            || were_two_stores_lost_at_once(&history, share.caught_up)
            || was_a_store_lost_during_a_rebuild(&history, share.asked, share.caught_up)
            || was_a_store_lost_beside_a_destroyed_one(&history, share.asked, share.caught_up)
    } else {
        let blames_age = cause.contains("the feed's retention is") || cause.contains("older than the change log");
        blames_age && (copy.has_wrong_clocks || cluster.now() > share.caught_up + RETENTION - secs(10))
    }
}

/// Whether a second store was lost so soon after a first one that the first may not have been rebuilt from it.
/// The faults spare a copy of each recorded key, but not of each key that a reader has seen.
fn were_two_stores_lost_at_once(history: &History, since: Duration) -> bool {
    let rollbacks = history.rolled_back.iter().map(|(node, at)| (*at, *node));
    let mut losses: Vec<_> = history.wipes.iter().copied().chain(rollbacks).collect();
    losses.retain(|(at, _)| *at + TAIL_LAG >= since);
    losses.sort();
    losses.windows(2).any(|pair| pair[0].1 != pair[1].1 && pair[1].0 - pair[0].0 < REBUILD_TIME)
}

/// Whether a store was lost while a wiped one was still rebuilding. Only a cursor that `began` before the wipe
/// has a witness of the wiped store.
fn was_a_store_lost_during_a_rebuild(history: &History, began: Duration, since: Duration) -> bool {
    let mut losses = history.losses_during_rebuilds.iter();
    losses.any(|(wiped_at, lost_at)| began <= *wiped_at + TAIL_LAG && *lost_at + TAIL_LAG >= since)
}

/// Whether a store was lost while a destroyed node was still an owner. Nothing rebuilds a destroyed store, so the two
/// count as lost at once however long ago the first was destroyed. Only a cursor that `began` before the destruction has
/// a witness of the destroyed node.
fn was_a_store_lost_beside_a_destroyed_one(history: &History, began: Duration, since: Duration) -> bool {
    let rollbacks = history.rolled_back.iter().map(|(node, at)| (*at, *node));
    let mut losses = history.wipes.iter().copied().chain(rollbacks).filter(|(at, _)| *at + TAIL_LAG >= since);
    losses.any(|(at, node)| {
        history.destroyed.iter().any(|(destroyed, destroyed_at)| {
            let is_owner = history.replaced.get(destroyed).is_none_or(|replaced_at| at < *replaced_at);
            *destroyed != node && began <= *destroyed_at + TAIL_LAG && *destroyed_at <= at && is_owner
        })
    })
}

fn values(object: &Object) -> Vec<Bytes> {
    let mut values: Vec<_> = object.values.iter().map(|value| value.bytes.clone()).collect();
    values.sort();
    values
}

/// Fails the run unless each copy becomes equal to its bucket. An expiry or a repair may still be on its way.
pub(super) async fn compare_copies(cluster: &Cluster) {
    let copies = cluster.history.borrow().copies.clone();
    for copy in copies.iter().filter(|copy| cluster.history.borrow().has_bucket(copy.borrow().bucket)) {
        let client = cluster.library_client(cluster.serving(), 4, None).await;
        for attempt in 1.. {
            match difference(cluster, &client, copy).await {
                Ok(keys) if keys.is_empty() => break,
                outcome if attempt == 10 => {
                    let BucketCopy { bucket, prefix, .. } = *copy.borrow();
                    return cluster.fail(format!("the copy of {bucket} {prefix} differs: {outcome:?}"));
                }
                _ => cluster.sleep(secs(1)).await,
            }
        }
    }
}

async fn difference(cluster: &Cluster, client: &Client, copy: &Shared) -> Result<Vec<String>, Error> {
    let BucketCopy { bucket, prefix, shares, .. } = copy.borrow().clone();
    // A watch that may wait reads the cached tails of the logs, and one that may not asks the members.
    let wait = millis(cluster.seed % 2 * 200);
    for share in 0..shares.len() {
        while !read(cluster, client, (copy, share), 1000, wait).await? {}
    }
    let mut stored = contents(&client.bucket(bucket)).await?;
    stored.retain(|key, _| if prefix.len() > 1 { key == prefix } else { key.starts_with(prefix.as_bytes()) });
    let copied: BTreeMap<_, _> = copy.borrow().shares.iter().flat_map(|share| share.keys.clone()).collect();
    let different = stored.keys().chain(copied.keys()).filter(|key| stored.get(*key) != copied.get(*key));
    let BucketCopy { is_from_now, shares, .. } = &*copy.borrow();
    let different = different.filter(|key| !is_from_now || earliest_write(key) > shares[0].started);
    Ok(different.map(|key| format!("{key:?} is {:?}, not {:?}", copied.get(key), stored.get(key))).collect())
}

/// The time before which nothing writes a key of [`WATCHED`].
fn earliest_write(key: &[u8]) -> Duration {
    let number: u64 = String::from_utf8_lossy(&key[1..]).parse().expect("a letter and a number");
    millis(number * KEY_INTERVAL_MS)
}

async fn contents(bucket: &Bucket) -> Result<BTreeMap<Bytes, Vec<Bytes>>, Error> {
    let keys: Vec<Bytes> = bucket.keys().try_collect().await?;
    let entries = bucket.get_batch(&keys).r(cartwheel_client::QuorumKind::All).entries().await?;
    Ok(entries.into_iter().map(|(key, object)| (key, values(&object))).collect())
}
