//! The commands on a whole database. Keys are listed in the order of their 64-bit hashes, so the cursor of `SCAN` is a
//! hash: it needs no state on the server, never expires, and is valid at any node.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::{LIST_LIMIT_MAX, REDIS_REPLY_LEN_MAX};
use cartwheel::message::Access;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, BucketEdit, BucketSizes, RequestError};
use cartwheel_actors::runtime::retry;
use cartwheel_redis::{Call, Failure, Glob, Reply, ScanOptions, is, printable, retries};
use tokio::time::timeout;

use crate::database::Database;
use crate::shared::DatabaseSize;
use cartwheel_redis::errors;

/// `DBSIZE` counts exactly by listing up to `LISTED_MAX` keys, for up to `LISTING_TIME`. Beyond either limit, `DBSIZE`
/// returns the replicas' estimate, which may miss recent writes and include expired keys.
const LISTED_MAX: usize = 1000;
const LISTING_TIME: Duration = Duration::from_secs(1);

/// `INFO` looks at this many keys of a database, which are a random sample, since keys are listed by their hashes.
const SAMPLE_LEN: u32 = 100;

/// A listing of all keys begins another page only if more than this many milliseconds are left.
const PAGE_MS: u32 = 500;

impl Database<'_> {
    /// One page of the matching keys from the hash `from` on, and the hash of the next page, which is zero at the end.
    async fn page(&self, from: u64, options: &ScanOptions) -> Result<(Vec<Bytes>, u64), Failure> {
        let (mut keys, next) = self.list(from, options.count).await?;
        keys.retain(|key| options.matches(key));
        // Charge the client twice for each key: once for the listing, and once for the request that checks the key.
        let key_bytes: usize = keys.iter().map(Bytes::len).sum();
        let _held = self.caller.account().hold(2 * key_bytes);
        // A listing includes a deleted key while any owner lacks the tombstone, so a quorum read checks each key.
        let check = Call::new(if options.of_type.is_some() { "type" } else { "exists" }, Vec::new())?;
        let calls = keys.iter().map(|key| (key.clone(), check.clone())).collect();
        let watched = None;
        // The listing has already taken a token from the rate limiter, so the checks take none.
        let replies = Self { has_token: true, ..self.clone() }.run(calls, watched).await;
        let mut wanted = Vec::with_capacity(keys.len());
        for (key, reply) in keys.into_iter().zip(replies) {
            let is_wanted = match (reply, &options.of_type) {
                (Reply::Error(failure), _) => return Err(failure),
                (Reply::Status(found_type), Some(wanted_type)) => is(wanted_type, &found_type),
                (exists, _) => exists == Reply::Integer(1),
            };
            if is_wanted {
                wanted.push(key);
            }
        }
        Ok((wanted, next))
    }

    /// Up to `count` keys from the hash `from` on, possibly with deleted ones, and the hash at which to continue,
    /// which is zero at the end.
    async fn list(&self, from: u64, count: u32) -> Result<(Vec<Bytes>, u64), Failure> {
        if !self.exists {
            return Ok((Vec::new(), 0));
        }
        let list = async || self.gateway.list_from(self.caller, &self.bucket, (from, count), self.remaining_ms()).await;
        let rule = |error: &RequestError| retries::rule(Access::Read, error);
        retry(retries::policy(self.remaining()), rule, list).await.map_err(errors::of_read)
    }

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
    pub async fn scan(&self, arguments: &[Bytes]) -> Result<Reply, Failure> {
        let from = ScanOptions::cursor(&arguments[0])?;
        let options = ScanOptions::parse("scan", &arguments[1..])?;
        let is_known =
            |name: &Bytes| ["string", "hash", "set", "list", "zset", "stream"].iter().any(|known| is(name, known));
        if let Some(name) = &options.of_type
            && !is_known(name)
        {
            return Err(format!("ERR unknown type name '{}'", printable(name)).into());
        }
        let (keys, next) = self.page(from, &options).await?;
        Ok(Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(keys.into_iter().map(Reply::Bulk).collect())]))
    }

    /// All keys that match a pattern. Gives up with `None` if pages remain when the time is up, when more than
    /// `count_max` keys were found, or when the keys exceed the size limit of a reply.
    async fn all(&self, pattern: Option<Glob>, count_max: usize) -> Result<Option<Vec<Reply>>, Failure> {
        let options = ScanOptions { pattern, count: LIST_LIMIT_MAX, of_type: None, without_values: false };
        let mut all = Vec::new();
        let mut bytes = 0;
        let held = self.caller.account().hold(0);
        let mut from = 0;
        while all.len() <= count_max && bytes <= REDIS_REPLY_LEN_MAX && self.remaining_ms() > PAGE_MS {
            let (keys, next) = self.page(from, &options).await?;
            for key in keys {
                let reply = Reply::Bulk(key);
                bytes += reply.size();
                all.push(reply);
            }
            held.set(bytes);
            from = next;
            if next == 0 {
                return Ok(Some(all));
            }
        }
        Ok(None)
    }

    pub async fn keys(&self, pattern: &[u8]) -> Result<Reply, Failure> {
        match self.all(Some(Glob::new(pattern)?), usize::MAX).await? {
            Some(keys) => Ok(Reply::Array(keys)),
            None => Err("ERR the database is too large for KEYS within 4 seconds and 32 MiB: use SCAN".into()),
        }
    }

    /// `DBSIZE`: an exact count for a small database, and otherwise the replicas' estimate.
    pub async fn size(&self) -> Result<Reply, Failure> {
        let sizes =
            self.gateway.ask(self.caller, &BucketSizes {}, self.remaining_ms()).await.map_err(errors::of_read)?;
        let estimate = sizes.iter().find(|size| size.name == self.bucket.name).map(|size| size.keys as usize);
        let may_be_small = estimate.is_none_or(|count| count <= LISTED_MAX);
        let pattern = None;
        if may_be_small
            && let Ok(listed) = timeout(LISTING_TIME, self.all(pattern, LISTED_MAX)).await
            && let Some(keys) = listed?
        {
            return Ok(Reply::count(keys.len()));
        }
        Ok(Reply::count(estimate.ok_or("TRYAGAIN no owner of the database has reported its size")?))
    }

    /// The size of the database for `INFO`: exact for a small one, and otherwise from a sample and the `estimate` of its keys.
    pub async fn sample(&self, estimate: u64) -> Result<DatabaseSize, Failure> {
        let (listed, next) = self.list(0, SAMPLE_LEN).await?;
        let pttl = Call::new("pttl", Vec::new())?;
        let calls = listed.into_iter().map(|key| (key, pttl.clone())).collect();
        let (mut sampled, mut expiring, mut ttl_ms) = (0, 0, 0_u64);
        for reply in (Self { has_token: true, ..self.clone() }).run(calls, None).await {
            match reply {
                Reply::Error(failure) => return Err(failure),
                // `PTTL` gives -1 for a key without an expiry, and -2 for a listed key that no longer exists.
                Reply::Integer(-1) => sampled += 1,
                Reply::Integer(left @ 0..) => {
                    sampled += 1;
                    expiring += 1;
                    ttl_ms = ttl_ms.saturating_add(left.cast_unsigned());
                }
                _ => {}
            }
        }
        let keys = if next == 0 { sampled } else { estimate.max(sampled) };
        Ok(DatabaseSize { keys, expiring: keys * expiring / sampled.max(1), mean_ttl_ms: ttl_ms / expiring.max(1) })
    }

    /// `FLUSHDB`, which truncates the bucket.
    pub async fn flush(&self, arguments: &[Bytes]) -> Result<Reply, Failure> {
        if arguments.len() > 1 || !arguments.iter().all(|option| is(option, "sync") || is(option, "async")) {
            return Err(Failure::SYNTAX);
        }
        if !self.exists {
            // There is no bucket to truncate yet, but a caller without the permission still gets an error.
            self.gateway
                .authorize(self.caller, BucketChange::KIND, Some(&self.bucket.name))
                .map_err(errors::of_read)?;
            return Ok(Reply::Ok);
        }
        // The fields `id` and `request` deduplicate retries. The truncation is never retried, so both stay unset.
        let truncate = BucketChange {
            name: self.bucket.name.clone(),
            id: None,
            change: BucketEdit::Truncate,
            force: false,
            request: 0,
        };
        self.gateway.ask(self.caller, &truncate, self.remaining_ms()).await.map_err(errors::of_write)?;
        Ok(Reply::Ok)
    }
}
