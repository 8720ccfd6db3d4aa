//! The scripts of the cluster, in the bucket `@scripts`.
//!
//! Each key is a hash from SHA-1s to texts: `loaded/X` for the scripts of `SCRIPT LOAD` whose SHA-1 begins with the digit
//! X, and `evaluated/X` for those of `EVAL`. The number of keys is fixed, so the limit of a hash bounds the bytes.
//! The sorted set `used/X` has the time at which each script of `loaded/X` was last used.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, SCRIPTS_BUCKET};
use cartwheel_actors::Caller;
use cartwheel_lua::sha1_hex;
use cartwheel_redis::{Call, Failure, Reply};
use tokio::time::{Instant, sleep};

use crate::database::Database;
use crate::shared::Shared;
use cartwheel_redis::errors;

/// The most scripts of one of the 16 hashes of each kind.
const LOADED_MAX: i64 = 256;
const EVALUATED_MAX: i64 = 64;

/// The time for one use of the store, which leaves time for the script.
const TIMEOUT_MS: u32 = 2000;

/// A node records the uses of loaded scripts this often.
const USES_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Loaded,
    /// Programs may make a new text for each call, which must not displace the loaded scripts.
    Evaluated,
}

impl Kind {
    fn key(self, sha: &str) -> Bytes {
        let prefix = if self == Self::Loaded { "loaded" } else { "evaluated" };
        format!("{prefix}/{}", sha.get(..1).unwrap_or_default()).into()
    }
}

fn open<'a>(shared: &'a Shared, node: &'a Caller, bucket: Arc<Bucket>) -> Database<'a> {
    Database::of(shared, node, bucket, Instant::now() + Duration::from_millis(TIMEOUT_MS.into()))
}

fn uses_key(sha: &str) -> Bytes {
    format!("used/{}", sha.get(..1).unwrap_or_default()).into()
}

fn use_of(shared: &Shared, sha: &str) -> Result<(Bytes, Call), Failure> {
    let now = shared.gateway.time().0.to_string();
    Ok((uses_key(sha), Call::new("zadd", vec![now.into(), sha.to_owned().into()])?))
}

/// The text of a script; `None` if the cluster lacks it, or can't be asked.
pub async fn fetch(shared: &Shared, sha: &str) -> Option<(Bytes, Kind)> {
    let bucket = shared.gateway.bucket(SCRIPTS_BUCKET, TIMEOUT_MS / 2).await.ok()?;
    let node = shared.gateway.own_caller();
    let call = Call::new("hget", vec![sha.to_owned().into()]).ok()?;
    let kinds = [Kind::Loaded, Kind::Evaluated];
    let calls = kinds.map(|kind| (kind.key(sha), call.clone()));
    for (reply, kind) in open(shared, &node, bucket).run(calls.into(), None).await.into_iter().zip(kinds) {
        // A restored backup must not choose the code that others run.
        if let Reply::Bulk(text) = reply
            && sha1_hex(&text) == sha
        {
            return Some((text, kind));
        }
    }
    None
}

/// Stores a script unless it is there. A full hash first evicts its oldest-used loaded scripts, or all evaluated ones.
pub async fn store(shared: &Shared, sha: &str, text: &Bytes, kind: Kind) -> Result<(), Failure> {
    let known = shared.gateway.ring().bucket(SCRIPTS_BUCKET).cloned();
    let bucket = match known {
        Ok(bucket) => bucket,
        Err(_) => shared.gateway.provide(Bucket::of_scripts(), TIMEOUT_MS).await.map_err(errors::of_read)?,
    };
    let node = shared.gateway.own_caller();
    let database = open(shared, &node, bucket);
    let key = kind.key(sha);
    let field = Bytes::from(sha.to_owned());
    let set = (key.clone(), Call::new("hset", vec![field.clone(), text.clone()])?);
    // No eviction would make room, and each item of a hash takes ten more bytes.
    let limit = database.environment().collection_len_max() - field.len() - 10;
    if text.len() > limit {
        return Err(
            format!("OOM a script of {} bytes is over the limit of {limit} for stored scripts", text.len()).into()
        );
    }
    let mut calls =
        vec![(key.clone(), Call::new("hexists", vec![field])?), (key.clone(), Call::new("hlen", Vec::new())?)];
    if kind == Kind::Loaded {
        calls.push(use_of(shared, sha)?);
    }
    let count_max = if kind == Kind::Loaded { LOADED_MAX } else { EVALUATED_MAX };
    let mut is_full = match &database.run(calls, None).await[..] {
        [Reply::Integer(0), Reply::Integer(count), ..] => *count >= count_max,
        [Reply::Error(failure), ..] => return Err(failure.clone()),
        _ => return Ok(()),
    };
    // The deadline of the database ends this loop, if other loads keep taking the room.
    loop {
        if is_full && kind == Kind::Loaded {
            evict(&database, sha).await?;
        } else if is_full {
            database.run(vec![(key.clone(), Call::new("del", Vec::new())?)], None).await;
        }
        match database.run(vec![set.clone()], None).await.pop() {
            Some(Reply::Error(failure)) if failure.is_full_collection() => is_full = true,
            Some(Reply::Error(failure)) => return Err(failure),
            _ => return Ok(()),
        }
    }
}

/// Deletes the least recently used eighth of the loaded scripts that share a hash with this one.
async fn evict(database: &Database<'_>, sha: &str) -> Result<(), Failure> {
    let calls = vec![
        (Kind::Loaded.key(sha), Call::new("hkeys", Vec::new())?),
        (uses_key(sha), Call::new("zrange", vec!["0".into(), "-1".into()])?),
    ];
    let mut lists = Vec::new();
    for reply in database.run(calls, None).await {
        match reply {
            Reply::Error(failure) => return Err(failure),
            Reply::Array(all) | Reply::Set(all) => lists.push(all),
            _ => lists.push(Vec::new()),
        }
    }
    let (used, mut stored) = (lists.pop().unwrap_or_default(), lists.pop().unwrap_or_default());
    // A script without a recorded use sorts first.
    stored.sort_by_cached_key(|script| used.iter().position(|other| other == script));
    let kept = stored.split_off(stored.len().div_ceil(8));
    let mut calls = Vec::new();
    for script in stored {
        if let Reply::Bulk(evicted) = script {
            calls.push((Kind::Loaded.key(sha), Call::new("hdel", vec![evicted])?));
        }
    }
    for script in used.iter().filter(|script| !kept.contains(script)) {
        if let Reply::Bulk(gone) = script
            && gone != sha
        {
            calls.push((uses_key(sha), Call::new("zrem", vec![gone.clone()])?));
        }
    }
    database.run(calls, None).await;
    Ok(())
}

/// Records the uses of loaded scripts, and stores again those that were evicted meanwhile. Runs until it is dropped.
pub async fn record_uses(shared: &Shared) -> Infallible {
    let node = shared.gateway.own_caller();
    loop {
        sleep(USES_INTERVAL).await;
        let used = shared.scripts().take_used();
        let Ok(bucket) = shared.gateway.ring().bucket(SCRIPTS_BUCKET).cloned() else {
            continue;
        };
        let mut calls = Vec::new();
        for (sha, _) in &used {
            if let (Ok(exists), Ok(used)) = (Call::new("hexists", vec![sha.clone().into()]), use_of(shared, sha)) {
                calls.extend([(Kind::Loaded.key(sha), exists), used]);
            }
        }
        let replies = open(shared, &node, bucket).run(calls, None).await;
        for ((sha, text), replies) in used.iter().zip(replies.chunks(2)) {
            // Missing from the store but still cached means evicted: `SCRIPT FLUSH` would have emptied the cache too.
            if replies[0] == Reply::Integer(0)
                && shared.cached_script(sha).is_some()
                && let Err(Failure(error)) = store(shared, sha, text, Kind::Loaded).await
            {
                tracing::debug!(sha, %error, "a script that is in use stays evicted until its next use");
            }
        }
    }
}
