//! The copy from a Redis server into a bucket.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel::limits::REDIS_COLLECTION_LEN_MAX;
use cartwheel_client::{Bucket, Error};
use futures::stream::{self, StreamExt};
use redis::{Pipeline, Value};

use super::database::with_retries;
use super::report::{Reason, Report, Unusable};
use super::server::{BATCH_BYTES, Server, is_wrong_type, parse};
use super::stored::{self, ITEM_OVERHEAD, Type};
use super::time_to_live::TimeToLive;
use crate::error::failure::Failure;
use crate::error::redis::CopyError;

const SCAN_COUNT: u32 = 1000;

/// How often a key is read if it changes between the commands that read it.
const TRIES: u32 = 5;

/// A collection that takes more Redis memory than `MEMORY_MAX` plus `MEMORY_OF_ITEM_MAX` per item is surely over the
/// limit, and is not fetched. Both are generous, because a table keeps its size for a while after removals.
const MEMORY_MAX: u64 = 16 * REDIS_COLLECTION_LEN_MAX as u64;
const MEMORY_OF_ITEM_MAX: u64 = 256;

/// Our own memory for an item of a reply, besides its bytes.
const MEMORY_OF_REPLY_ITEM: u64 = 128;

pub struct Importer<'a> {
    pub server: Server,
    pub bucket: Bucket,
    pub policy: Policy,
    pub concurrency: usize,
    pub report: &'a mut Report,
    /// The keys of this page that have changed between two commands, and must be read again.
    pub changed: Vec<Vec<u8>>,
}

/// A key whose value is not read yet.
struct Found {
    key: Vec<u8>,
    of: Type,
    /// The bytes of a string, or the items of a collection.
    len: u64,
    /// An estimate of the memory for the value.
    weight: u64,
}

/// A key that is ready to be written.
struct Fetched {
    key: Vec<u8>,
    of: Type,
    value: Bytes,
    ttl: Option<TimeToLive>,
}

impl Importer<'_> {
    pub async fn run(mut self) -> Result<(), Failure> {
        let role = self.server.role().await?;
        for library in 1..=self.server.libraries().await? {
            let advice = "`FUNCTION LIST` shows it; rewrite it as scripts for `EVAL`";
            self.report.leave_out(format!("library {library}").as_bytes(), Reason::Functions, advice);
        }
        let mut cursor = 0;
        loop {
            let scan = |pipeline: &mut Pipeline| _ = pipeline.cmd("SCAN").arg(cursor).arg("COUNT").arg(SCAN_COUNT);
            let (next, mut keys): (u64, Vec<Vec<u8>>) = parse("SCAN", self.server.query(scan).await?.next())?;
            // `SCAN` may repeat a key. In a later page that only repeats the write, with a newer value.
            keys.sort_unstable();
            keys.dedup();
            for _ in 0..TRIES {
                self.copy(keys).await?;
                keys = std::mem::take(&mut self.changed);
            }
            for key in keys {
                self.report.leave_out(&key, Reason::Changing, "stop its writers, and run the command again");
            }
            if next == 0 {
                break;
            }
            cursor = next;
        }
        // A demoted primary keeps its process and our connection, and may have loaded the keys of its successor.
        if self.server.role().await? != role {
            return Err(CopyError::Restarted { address: self.server.address() }.into());
        }
        Ok(())
    }

    async fn copy(&mut self, keys: Vec<Vec<u8>>) -> Result<(), Failure> {
        let found = self.read_types(keys).await?;
        let found = self.read_lengths(found).await?;
        let found = self.weigh(found).await?;
        let (mut batch, mut weight) = (Vec::new(), 0);
        for one in found {
            weight += one.weight;
            batch.push(one);
            if weight >= BATCH_BYTES {
                self.copy_batch(std::mem::take(&mut batch)).await?;
                weight = 0;
            }
        }
        self.copy_batch(batch).await
    }

    async fn read_types(&mut self, keys: Vec<Vec<u8>>) -> Result<Vec<Found>, CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for key in &keys {
                pipeline.cmd("TYPE").arg(key);
            }
        };
        let mut replies = self.server.query(fill).await?;
        let (mut found, key_len_max) = (Vec::new(), self.policy.key_len_max as usize);
        for key in keys {
            let name: String = parse("TYPE", replies.next())?;
            match Type::of_name(&name) {
                None if name == "none" => self.report.gone(&key),
                None => self.report.leave_out(&key, Reason::OtherType, name),
                Some(_) if key.is_empty() || key.len() > key_len_max => {
                    let detail = format!("a key of {} bytes, and the bucket allows 1 to {key_len_max}", key.len());
                    self.report.leave_out(&key, Reason::KeyLength, detail);
                }
                Some(of) if of != Type::String && !self.policy.is_linearizable() => {
                    self.report.leave_out(&key, Reason::NotLinearizable, name);
                }
                Some(of) => found.push(Found { key, of, len: 0, weight: 0 }),
            }
        }
        Ok(found)
    }

    /// Leaves out the strings that are too long, and the collections with too many items.
    async fn read_lengths(&mut self, found: Vec<Found>) -> Result<Vec<Found>, CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for one in &found {
                pipeline.cmd(length_command(one.of)).arg(&one.key);
            }
        };
        let mut replies = self.server.query(fill).await?;
        let mut kept = Vec::new();
        for mut one in found {
            let reply = replies.next();
            if is_wrong_type(reply.as_ref()) {
                self.changed.push(one.key);
                continue;
            }
            one.len = parse(length_command(one.of), reply)?;
            if one.of == Type::String && one.len > self.limit(one.of) {
                self.too_large(&one, format!("{} bytes", one.len));
            } else if one.of != Type::String && one.len > self.limit(one.of) / ITEM_OVERHEAD {
                self.too_large(&one, format!("{} items of at least {ITEM_OVERHEAD} bytes", one.len));
            } else {
                kept.push(one);
            }
        }
        Ok(kept)
    }

    /// Estimates each value's memory, and leaves out the collections with huge items. `MEMORY USAGE` visits every item,
    /// so `read_lengths` must have left out the long collections first.
    async fn weigh(&mut self, found: Vec<Found>) -> Result<Vec<Found>, CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for one in &found {
                if one.of != Type::String {
                    pipeline.cmd("MEMORY").arg("USAGE").arg(&one.key).arg("SAMPLES").arg(0);
                }
            }
        };
        let mut replies = self.server.query(fill).await?;
        let mut kept = Vec::new();
        for mut one in found {
            one.weight = one.len;
            if one.of != Type::String {
                // Some hosted servers refuse the command. The size is checked again when the value is there.
                let memory = parse("MEMORY", replies.next()).unwrap_or(self.limit(one.of));
                if memory > MEMORY_MAX + one.len * MEMORY_OF_ITEM_MAX {
                    self.too_large(&one, format!("{memory} bytes in the memory of Redis"));
                    continue;
                }
                one.weight = memory + one.len * MEMORY_OF_REPLY_ITEM;
            }
            kept.push(one);
        }
        Ok(kept)
    }

    async fn copy_batch(&mut self, batch: Vec<Found>) -> Result<(), Failure> {
        let has_hashes = batch.iter().any(|one| one.of == Type::Hash);
        let had_field_expiries = has_hashes && self.has_field_expiries().await?;
        let mut fetched = self.fetch(batch).await?;
        // Ask before and after the fetch: the database's only field expiry may be set, or pass, in between.
        if had_field_expiries || (has_hashes && self.has_field_expiries().await?) {
            fetched = self.without_field_expiries(fetched).await?;
        }
        let puts = stream::iter(&fetched).map(|one| put(&self.bucket, one));
        let mut puts = puts.buffer_unordered(self.concurrency);
        while let Some(bytes) = puts.next().await {
            self.report.copied(bytes.map_err(Failure::Write)?);
        }
        Ok(())
    }

    async fn has_field_expiries(&mut self) -> Result<bool, CopyError> {
        let keyspaces = self.server.keyspaces().await?;
        Ok(keyspaces.iter().any(|keyspace| keyspace.database == self.server.database() && keyspace.has_field_expiries))
    }

    /// Reads each value in one transaction with its expiry, so that both belong to the same write.
    async fn fetch(&mut self, batch: Vec<Found>) -> Result<Vec<Fetched>, CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for one in &batch {
                let (command, arguments) = read_command(one.of);
                pipeline.cmd("MULTI").cmd(command).arg(&one.key).arg(arguments).cmd("PTTL").arg(&one.key).cmd("EXEC");
            }
        };
        let mut replies = self.server.query(fill).await?;
        let mut fetched = Vec::new();
        for one in batch {
            let (command, _) = read_command(one.of);
            for queued in ["MULTI", command, "PTTL"] {
                parse::<()>(queued, replies.next())?;
            }
            let mut results = match replies.next() {
                Some(Value::Array(results)) => results.into_iter(),
                other => return parse::<()>("EXEC", other).and(Err(CopyError::BadReply { command: "EXEC" })),
            };
            let value = results.next();
            let millis: i64 = parse("PTTL", results.next())?;
            // PTTL replies -2 for a missing key, and -1 for a key without an expiry.
            if millis == -2 {
                self.report.gone(&one.key);
            } else if is_wrong_type(value.as_ref()) {
                self.changed.push(one.key);
            } else if let Some(value) = self.encode(&one, value)? {
                let ttl = u64::try_from(millis).ok().map(Duration::from_millis).map(TimeToLive::from_now);
                fetched.push(Fetched { key: one.key, of: one.of, value, ttl });
            }
        }
        Ok(fetched)
    }

    /// Converts a reply of Redis into the stored value; `None` for a value over the limit, which is reported.
    fn encode(&mut self, one: &Found, reply: Option<Value>) -> Result<Option<Bytes>, CopyError> {
        let (command, _) = read_command(one.of);
        let mut unusable = None;
        let (value, size) = if one.of == Type::String {
            let value: Vec<u8> = parse(command, reply)?;
            if value.starts_with(b"HYLL") {
                unusable = Some(Unusable::HyperLogLog);
            }
            let size = value.len() as u64;
            (value, size)
        } else {
            let words: Vec<Vec<u8>> = parse(command, reply)?;
            if one.of == Type::SortedSet && has_geohashes(&words) {
                unusable = Some(Unusable::Geospatial);
            }
            stored::encode(one.of, &words).ok_or(CopyError::BadReply { command })?
        };
        // With huge items, the header of the map or array can take a value over the bucket's limit.
        if size > self.limit(one.of) || value.len() > self.policy.value_len_max as usize {
            self.too_large(one, format!("{} bytes", size.max(value.len() as u64)));
            return Ok(None);
        }
        if let Some(kind) = unusable {
            self.report.unusable(&one.key, kind);
        }
        Ok(Some(value.into()))
    }

    /// Leaves out the hashes with expiring fields, which would never expire in the copy.
    async fn without_field_expiries(&mut self, fetched: Vec<Fetched>) -> Result<Vec<Fetched>, CopyError> {
        let fill = |pipeline: &mut Pipeline| {
            for one in &fetched {
                if one.of == Type::Hash {
                    let words = stored::decode(one.of, &one.value).unwrap_or_default();
                    pipeline.cmd("HPTTL").arg(&one.key).arg("FIELDS").arg(words.len() / 2);
                    for field in words.iter().step_by(2) {
                        pipeline.arg(field);
                    }
                }
            }
        };
        let mut replies = self.server.query(fill).await?;
        let mut kept = Vec::new();
        for one in fetched {
            if one.of != Type::Hash {
                kept.push(one);
                continue;
            }
            let reply = replies.next();
            let times: Vec<i64> = if is_wrong_type(reply.as_ref()) { Vec::new() } else { parse("HPTTL", reply)? };
            let expiring = times.iter().filter(|millis| **millis >= 0).count();
            if expiring > 0 {
                let detail = format!("{expiring} of {} fields expire", times.len());
                self.report.leave_out(&one.key, Reason::FieldExpiries, detail);
            } else if times.is_empty() || times.contains(&-2) {
                // The key has another type now, or a field is gone (-2) that may have had an expiry: read it again.
                self.changed.push(one.key);
            } else {
                kept.push(one);
            }
        }
        Ok(kept)
    }

    fn limit(&self, of: Type) -> u64 {
        let value_len_max = u64::from(self.policy.value_len_max);
        if of == Type::String { value_len_max } else { value_len_max.min(REDIS_COLLECTION_LEN_MAX as u64) }
    }

    fn too_large(&mut self, one: &Found, size: String) {
        let detail = format!("a {} of {size}, and the limit is {} bytes", one.of.name(), self.limit(one.of));
        self.report.leave_out(&one.key, Reason::TooLarge, detail);
    }
}

/// Whether the scores among the members and scores of a sorted set look like geohashes: whole numbers of 52 bits. Redis
/// marks no geospatial index, so times in milliseconds are told apart by their size, and those in microseconds are not.
fn has_geohashes(words: &[Vec<u8>]) -> bool {
    let is_geohash = |score: &Vec<u8>| {
        let score = str::from_utf8(score).ok().and_then(|text| text.parse::<f64>().ok());
        score.is_some_and(|score| score.fract() == 0.0 && (1e13..(1_u64 << 52) as f64).contains(&score))
    };
    !words.is_empty() && words.iter().skip(1).step_by(2).all(is_geohash)
}

fn length_command(of: Type) -> &'static str {
    match of {
        Type::String => "STRLEN",
        Type::Hash => "HLEN",
        Type::Set => "SCARD",
        Type::List => "LLEN",
        Type::SortedSet => "ZCARD",
    }
}

/// The command that reads a whole value, and its arguments after the key.
fn read_command(of: Type) -> (&'static str, &'static [&'static str]) {
    match of {
        Type::String => ("GET", &[]),
        Type::Hash => ("HGETALL", &[]),
        Type::Set => ("SMEMBERS", &[]),
        Type::List => ("LRANGE", &["0", "-1"]),
        Type::SortedSet => ("ZRANGE", &["0", "-1", "WITHSCORES"]),
    }
}

/// Returns the bytes written. In the bucket of a database, a put without a context replaces the key's value.
async fn put(bucket: &Bucket, one: &Fetched) -> Result<usize, Error> {
    let request = async || {
        let mut put = bucket.put(&one.key, one.value.clone()).content_type(one.of.content_type());
        if let Some(ttl) = one.ttl {
            put = put.ttl(Duration::from_millis(ttl.millis()));
        }
        put.send().await
    };
    with_retries(request).await?;
    Ok(one.value.len())
}
