//! The copy from a bucket into a Redis server.

use std::time::SystemTime;

use bytes::Bytes;
use cartwheel_client::{Bucket, Error, Object, Page};
use futures::future::try_join_all;
use redis::{Pipeline, Value};

use super::database::with_retries;
use super::report::{Reason, Report};
use super::server::{BATCH_BYTES, Server, check};
use super::stored::{self, Type};
use super::time_to_live::TimeToLive;
use crate::error::failure::Failure;
use crate::error::redis::CopyError;

pub struct Exporter<'a> {
    pub server: Server,
    pub bucket: Bucket,
    pub concurrency: usize,
    pub report: &'a mut Report,
}

/// A key that is ready to be written.
struct Fetched {
    key: Bytes,
    of: Type,
    /// The arguments of the write, after the key.
    words: Vec<Vec<u8>>,
    ttl: Option<TimeToLive>,
    /// The length of the stored value.
    bytes: usize,
}

impl Exporter<'_> {
    pub async fn run(mut self) -> Result<(), Failure> {
        let evicted_before = self.server.evicted_keys().await?;
        let mut cursor = Bytes::new();
        loop {
            let page = with_retries(async || complete_page(&self.bucket, cursor.clone()).await).await?;
            self.copy(&page.keys).await?;
            match page.next {
                Some(next) => cursor = next,
                None => break,
            }
        }
        // A server with an eviction policy accepts every write, and drops other keys for it.
        let keys = self.server.evicted_keys().await?.saturating_sub(evicted_before);
        if keys > 0 {
            return Err(CopyError::Evicted { address: self.server.address(), keys }.into());
        }
        Ok(())
    }

    async fn copy(&mut self, keys: &[Bytes]) -> Result<(), Failure> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for keys in keys.chunks(self.concurrency) {
            let objects = try_join_all(keys.iter().map(|key| get(&self.bucket, key))).await?;
            for (key, object) in keys.iter().zip(objects) {
                let Some(one) = self.decode(key, object) else { continue };
                bytes += one.bytes as u64;
                batch.push(one);
                if bytes >= BATCH_BYTES {
                    self.write(&std::mem::take(&mut batch)).await?;
                    bytes = 0;
                }
            }
        }
        Ok(self.write(&batch).await?)
    }

    /// Converts a stored value into the arguments of a Redis write; `None` for a key that is reported as left out.
    fn decode(&mut self, key: &Bytes, mut object: Object) -> Option<Fetched> {
        // The bucket of a database has no siblings.
        let Some(value) = object.values.pop() else {
            self.report.gone(key);
            return None;
        };
        let content_type = &value.attributes.content_type;
        let Some(of) = Type::of_content_type(content_type) else {
            self.report.leave_out(key, Reason::OtherType, content_type.escape_debug());
            return None;
        };
        let words =
            if of == Type::String { Some(vec![value.bytes.to_vec()]) } else { stored::decode(of, &value.bytes) };
        let Some(words) = words else {
            self.report.leave_out(key, Reason::Malformed, format!("the value is not a valid {}", of.name()));
            return None;
        };
        let now = self.bucket.client().cluster_time().unwrap_or_else(SystemTime::now);
        let ttl = value.expires.map(|time| TimeToLive::from_now(time.duration_since(now).unwrap_or_default()));
        Some(Fetched { key: key.clone(), of, words, ttl, bytes: value.bytes.len() })
    }

    /// Replaces each key in a transaction of its own, so that no client sees it missing or without its expiry.
    async fn write(&mut self, batch: &[Fetched]) -> Result<(), CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for one in batch {
                let key = &one.key[..];
                pipeline.cmd("MULTI").cmd("UNLINK").arg(key).cmd(write_command(one.of)).arg(key).arg(&one.words);
                if let Some(ttl) = one.ttl {
                    pipeline.cmd("PEXPIRE").arg(key).arg(ttl.millis());
                }
                pipeline.cmd("EXEC");
            }
        };
        let mut replies = self.server.query(fill).await?;
        // The server has run the whole pipeline, so the keys after a refused key count too.
        let mut outcome = Ok(());
        for one in batch {
            // One reply each for MULTI, UNLINK, the write, the optional PEXPIRE, and EXEC.
            let commands = if one.ttl.is_some() { 5 } else { 4 };
            let own = Value::Array(replies.by_ref().take(commands).collect());
            match check("a write", &own) {
                Ok(()) => self.report.copied(one.bytes),
                Err(error) if outcome.is_ok() => outcome = Err(error),
                Err(_) => {}
            }
        }
        outcome
    }
}

fn write_command(of: Type) -> &'static str {
    match of {
        Type::String => "SET",
        Type::Hash => "HSET",
        Type::Set => "SADD",
        Type::List => "RPUSH",
        Type::SortedSet => "ZADD",
    }
}

async fn complete_page(bucket: &Bucket, cursor: Bytes) -> Result<Page, Error> {
    let page = bucket.list().cursor(cursor).page().await?;
    if page.incomplete.is_empty() { Ok(page) } else { Err(Error::IncompleteListing { partitions: page.incomplete }) }
}

/// The get is strict, because a fallback would report a key that it lacks as deleted.
async fn get(bucket: &Bucket, key: &[u8]) -> Result<Object, Error> {
    with_retries(async || bucket.get(key).strict().send().await).await
}
