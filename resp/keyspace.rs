//! The commands on a whole database. Keys are listed in the order of their 64-bit hashes, so the cursor of `SCAN` is a
//! hash: it needs no table, never expires, and is good at any node.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::{LIST_LIMIT_MAX, REDIS_REPLY_LEN_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, BucketEdit, BucketSizes, RequestError};
use cartwheel::redis::{Failure, Glob, KeyCommand, Reply, ScanOptions, is, printable};
use tokio::time::{sleep, timeout};

use crate::database::{Database, RETRY_PAUSE};
use crate::errors;

/// `DBSIZE` lists up to this many keys, for this long. Unlike the owners' counts, a listing has all acknowledged writes,
/// and no expired key.
const LISTED_MAX: usize = 1000;
const LISTING_TIME: Duration = Duration::from_secs(1);

/// The time that a further page of `KEYS` needs.
const PAGE_MS: u32 = 500;

impl Database<'_> {
    /// The keys from a hash on that pass the options, and the hash at which to go on; zero at the end.
    async fn page(&self, from: u64, options: &ScanOptions) -> Result<(Vec<Bytes>, u64), Failure> {
        let (mut keys, next) = self.list(from, options.count).await?;
        keys.retain(|key| options.matches(key));
        // A listing has a key as long as one owner has missed its delete.
        let command = KeyCommand::named(if options.of_type.is_some() { b"type" } else { b"exists" });
        let calls = keys.iter().cloned().zip(command.and_then(|command| command.call(Vec::new())).into_iter().cycle());
        let replies = Self { has_token: true, ..self.clone() }.run(calls.collect(), None).await;
        let wanted = keys.into_iter().zip(replies).filter_map(|(key, reply)| match reply {
            Reply::Error(failure) => Some(Err(failure)),
            Reply::Status(name) if options.of_type.as_ref().is_some_and(|own| is(own, &name)) => Some(Ok(key)),
            reply => (reply == Reply::Integer(1)).then_some(Ok(key)),
        });
        Ok((wanted.collect::<Result<_, _>>()?, next))
    }

    async fn list(&self, from: u64, count: u32) -> Result<(Vec<Bytes>, u64), Failure> {
        if !self.exists {
            return Ok((Vec::new(), 0));
        }
        loop {
            match self.gateway.list_from(self.caller, &self.bucket, (from, count), self.remaining_ms()).await {
                Err(RequestError::RateLimited { .. }) if self.may_retry() => sleep(RETRY_PAUSE).await,
                listed => return listed.map_err(errors::of_read),
            }
        }
    }

    pub async fn scan(&self, arguments: &[Bytes]) -> Result<Reply, Failure> {
        let (from, options) = (ScanOptions::cursor(&arguments[0])?, ScanOptions::parse("scan", &arguments[1..])?);
        let is_known =
            |name: &Bytes| ["string", "hash", "set", "list", "zset", "stream"].iter().any(|known| is(name, known));
        if let Some(name) = options.of_type.as_ref().filter(|name| !is_known(name)) {
            return Err(format!("ERR unknown type name '{}'", printable(name)).into());
        }
        let (keys, next) = self.page(from, &options).await?;
        Ok(Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(keys.into_iter().map(Reply::Bulk).collect())]))
    }

    /// `None` if the keys are over `count_max`, or take too long.
    async fn all(&self, pattern: Option<Glob>, count_max: usize) -> Result<Option<Vec<Reply>>, Failure> {
        let options = ScanOptions { pattern, count: LIST_LIMIT_MAX, of_type: None, without_values: false };
        let (mut all, mut bytes, mut from) = (Vec::new(), 0, 0);
        while all.len() <= count_max && bytes <= REDIS_REPLY_LEN_MAX && self.remaining_ms() > PAGE_MS {
            let (keys, next) = self.page(from, &options).await?;
            all.extend(keys.into_iter().map(Reply::Bulk).inspect(|key| bytes += key.size()));
            from = next;
            if next == 0 {
                return Ok(Some(all));
            }
        }
        Ok(None)
    }

    pub async fn keys(&self, pattern: &[u8]) -> Result<Reply, Failure> {
        let all = self.all(Some(Glob::new(pattern)?), usize::MAX).await?;
        all.map(Reply::Array)
            .ok_or_else(|| "ERR the database is too large for KEYS within 4 seconds and 32 MiB: use SCAN".into())
    }

    pub async fn size(&self) -> Result<Reply, Failure> {
        let sizes =
            self.gateway.ask(self.caller, &BucketSizes {}, self.remaining_ms()).await.map_err(errors::of_read)?;
        let counted = sizes.iter().find(|size| size.name == self.bucket.name).map(|size| size.keys as usize);
        if counted <= Some(LISTED_MAX)
            && let Ok(listed) = timeout(LISTING_TIME, self.all(None, LISTED_MAX)).await
            && let Some(keys) = listed?
        {
            return Ok(Reply::count(keys.len()));
        }
        Ok(Reply::count(counted.ok_or("TRYAGAIN no owner of the database has reported its size")?))
    }

    pub async fn flush(&self, arguments: &[Bytes]) -> Result<Reply, Failure> {
        if arguments.len() > 1 || !arguments.iter().all(|option| is(option, "sync") || is(option, "async")) {
            return Err(Failure::SYNTAX);
        }
        if !self.exists {
            self.gateway
                .authorize(self.caller, BucketChange::KIND, Some(&self.bucket.name))
                .map_err(errors::of_read)?;
            return Ok(Reply::Ok);
        }
        let truncate =
            BucketChange { name: self.bucket.name.clone(), id: None, change: BucketEdit::Truncate, request: 0 };
        self.gateway.ask(self.caller, &truncate, self.remaining_ms()).await.map(|_| Reply::Ok).map_err(errors::of_write)
    }
}
