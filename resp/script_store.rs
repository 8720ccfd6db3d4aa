//! The scripts of the cluster, in the bucket `@scripts`.
//!
//! Each key is a hash from SHA-1s to texts: `loaded/X` for the scripts of `SCRIPT LOAD` whose SHA-1 begins with the digit
//! X, and `evaluated/X` for those of `EVAL`. The number of keys is fixed, so the limit of a hash bounds the bytes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, SCRIPTS_BUCKET};
use cartwheel::redis::{Call, Failure, Reply};
use cartwheel_actors::Caller;
use cartwheel_lua::sha1_hex;
use tokio::time::Instant;

use crate::database::Database;
use crate::errors;
use crate::shared::Shared;

/// The most scripts of one of the 16 hashes of each kind.
const LOADED_MAX: i64 = 256;
const EVALUATED_MAX: i64 = 64;

/// The time for one use of the store, which leaves time for the script.
const TIMEOUT_MS: u32 = 2000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Loaded,
    /// Programs may make a new text for each call, so these scripts are evicted, as in Redis.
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

/// The text of a script; `None` if the cluster lacks it, or can't be asked.
pub async fn fetch(shared: &Shared, sha: &str) -> Option<Bytes> {
    let bucket = shared.gateway.bucket(SCRIPTS_BUCKET, TIMEOUT_MS / 2).await.ok()?;
    let node = shared.gateway.own_caller();
    let call = Call::new("hget", vec![sha.to_owned().into()]).ok()?;
    let calls = [Kind::Loaded, Kind::Evaluated].map(|kind| (kind.key(sha), call.clone()));
    for reply in open(shared, &node, bucket).run(calls.into(), None).await {
        // A user who may write all buckets must not choose the code that others run.
        if let Reply::Bulk(text) = reply
            && sha1_hex(&text) == sha
        {
            return Some(text);
        }
    }
    None
}

pub async fn store(shared: &Shared, sha: &str, text: &Bytes, kind: Kind) -> Result<(), Failure> {
    let known = shared.gateway.ring().bucket(SCRIPTS_BUCKET).cloned();
    let bucket = match known {
        Ok(bucket) => bucket,
        Err(_) => shared.gateway.provide(Bucket::of_scripts(), TIMEOUT_MS).await.map_err(errors::of_read)?,
    };
    let node = shared.gateway.own_caller();
    let database = open(shared, &node, bucket);
    let run = async |calls: Vec<Call>| {
        database.run(calls.into_iter().map(|call| (kind.key(sha), call)).collect(), None).await
    };
    let field = Bytes::from(sha.to_owned());
    let set = Call::new("hset", vec![field.clone(), text.clone()])?;
    let count_max = if kind == Kind::Loaded { LOADED_MAX } else { EVALUATED_MAX };
    let mut replies = run(vec![Call::new("hexists", vec![field])?, Call::new("hlen", Vec::new())?]).await;
    let is_full = match replies[..] {
        [Reply::Integer(0), Reply::Integer(count)] if count >= count_max => true,
        [Reply::Integer(0), _] => {
            replies = run(vec![set.clone()]).await;
            matches!(&replies[..], [Reply::Error(failure)] if failure.is_full_collection())
        }
        _ => false,
    };
    if is_full && kind == Kind::Loaded {
        let cause = format!("OOM the cluster keeps at most {} loaded scripts, of 16 MiB together", 16 * LOADED_MAX);
        return Err(format!("{cause}: pass values as arguments, and run SCRIPT FLUSH").into());
    }
    if is_full {
        replies = run(vec![Call::new("del", Vec::new())?, set]).await;
    }
    match replies.pop() {
        Some(Reply::Error(failure)) => Err(failure),
        _ => Ok(()),
    }
}
