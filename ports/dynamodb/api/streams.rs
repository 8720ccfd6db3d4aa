//! The operations of DynamoDB Streams. A stream is a range of the log of its table's history.

use std::collections::BTreeMap;

use cartwheel_items::{Json, echo};
use cartwheel_wire::table::{StreamEnd, TableStream};
use serde_json::{Value, json};

use crate::constraints::{Member, Violations};
use crate::description::describe_key;
use crate::error::{Error, ErrorName};
use crate::reply::{Array, Object, reply_with};
use crate::store::{Access, Position, Store, Table};
use crate::stream_names::{self, ShardIterator, parse_arn, parse_sequence_number};
use crate::stream_records::record_of;
use crate::stream_shards::{SKEW_MS, Shards};
use crate::table_names;

const ITERATOR_TYPES: [&str; 5] =
    ["TRIM_HORIZON", "LATEST", "AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER", "AT_TIMESTAMP"];

/// The most pages of the history that one `GetRecords` reads in search of a record.
const READS_MAX: usize = 32;

/// The most bytes of the records of one page, unless its only record is larger.
const PAGE_BYTES_MAX: usize = 1024 * 1024;

fn not_found(subject: &str, name: &str) -> Error {
    let message = format!("Requested resource not found: {subject}: {} not found", echo(name));
    Error::new(ErrorName::ResourceNotFound, message)
}

async fn find(store: &impl Store, arn: &str) -> Result<(Table, TableStream), Error> {
    let Some((name, label)) = parse_arn(arn) else {
        return Err(Error::invalid(format!("Invalid StreamArn: {}", echo(arn))));
    };
    let with_stream = |table: Table| {
        let stream = table.schema.streams(store.now_ms()).into_iter().find(|own| stream_names::label(own) == label)?;
        Some((table, stream))
    };
    let look = async || -> Result<_, Error> {
        if let Some(found) = store.table(name, Access::Read).await?.and_then(with_stream) {
            return Ok(Some(found));
        }
        Ok(store.deleted_tables().into_iter().filter(|table| table.name == name).find_map(with_stream))
    };
    if let Some(found) = look().await? {
        return Ok(found);
    }
    // A consumer does not retry this error, and the stream may be new to this node.
    store.refresh_tables().await?;
    look().await?.ok_or_else(|| not_found("Stream", arn))
}

/// The `StreamArn`, the `StreamLabel` and the `TableName`.
fn summary(store: &impl Store, table: &Table, stream: &TableStream) -> Value {
    let (arn, label) = (stream_names::arn(store, table, stream), stream_names::label(stream));
    json!({"StreamArn": arn, "StreamLabel": label, "TableName": table.name})
}

pub async fn list(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let mut violations = Violations::default();
    let limit = violations.integer(Member::root(request).get("Limit"), 1..=100)?.unwrap_or(100) as usize;
    violations.check()?;
    let after = match request.get("ExclusiveStartStreamArn").text()? {
        Some(arn) => parse_arn(arn).ok_or_else(|| Error::invalid("Invalid ExclusiveStartStreamArn"))?,
        None => ("", ""),
    };
    let mut tables = store.deleted_tables();
    if request.has("TableName") {
        let name = table_names::of_table(request)?;
        tables.retain(|table| table.name == name);
        match table_names::find(store, name, Access::Read).await {
            Ok(table) => tables.push(table),
            Err(error) if tables.is_empty() || error.name != ErrorName::ResourceNotFound => return Err(error),
            Err(_) => {}
        }
    } else {
        tables.extend(store.tables());
    }
    let mut by_name = BTreeMap::new();
    for table in &tables {
        for stream in table.schema.streams(store.now_ms()) {
            let label = stream_names::label(&stream);
            if (table.name.as_str(), label.as_str()) > after {
                by_name.insert((&table.name, label), (table, stream));
            }
        }
    }
    let mut streams = Vec::new();
    for (table, stream) in by_name.values().take(limit + 1) {
        streams.push(summary(store, table, stream));
    }
    let mut reply = Object::default();
    if streams.len() > limit {
        streams.truncate(limit);
        reply.put("LastEvaluatedStreamArn", &streams[limit - 1]["StreamArn"]);
    }
    reply.put("Streams", &streams);
    Ok(reply.finish())
}

pub async fn describe(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let arn = violations.require(root.get("StreamArn")).json.text_or_empty()?;
    let limit = violations.integer(root.get("Limit"), 1..=100)?.unwrap_or(100) as usize;
    let after = request.get("ExclusiveStartShardId").text_or_empty()?;
    let filter = root.get("ShardFilter");
    filter.json.object()?;
    let wants_children = violations.one_of(filter.get("Type"), &["CHILD_SHARDS"])?.is_some();
    violations.check()?;
    let (table, stream) = find(store, arn).await?;

    let (all, parent) = (Shards::of(store, &table, stream), filter.json.get("ShardId").text_or_empty()?);
    let (mut description, mut shards) = (summary(store, &table, &stream), Vec::new());
    for shard in all.current() {
        let is_wanted = !wants_children || shard > 0 && all.id(shard - 1) == parent;
        if !is_wanted || all.id(shard).as_str() <= after {
            continue;
        }
        if shards.len() == limit {
            description["LastEvaluatedShardId"] = json!(all.id(shard - 1));
            break;
        }
        shards.push(all.describe(shard));
    }
    description["StreamStatus"] = json!(if stream.is_enabled() { "ENABLED" } else { "DISABLED" });
    description["StreamViewType"] = json!(stream_names::view_name(stream.view));
    description["CreationRequestDateTime"] = json!(stream.created_ms as f64 / 1000.0);
    description["KeySchema"] = describe_key(&table.schema.key);
    description["Shards"] = json!(shards);
    Ok(reply_with("StreamDescription", &description))
}

pub async fn get_iterator(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let arn = violations.require(root.get("StreamArn")).json.text_or_empty()?;
    let shard = violations.require(root.get("ShardId")).json.text_or_empty()?;
    let kind = violations.require(root.get("ShardIteratorType"));
    let kind = violations.one_of(kind, &ITERATOR_TYPES)?.unwrap_or_default();
    violations.check()?;
    let number = request.get("SequenceNumber").text()?;
    if number.is_some() != kind.ends_with("SEQUENCE_NUMBER") {
        return Err(Error::invalid(
            "A SequenceNumber must be specified exactly for the ShardIteratorType AT_SEQUENCE_NUMBER or \
             AFTER_SEQUENCE_NUMBER",
        ));
    }
    let time_ms = timestamp_ms(request.get("Timestamp"))?;
    if time_ms.is_some() != (kind == "AT_TIMESTAMP") {
        return Err(Error::invalid("A Timestamp must be specified exactly for the ShardIteratorType AT_TIMESTAMP"));
    }
    let (table, stream) = find(store, arn).await?;
    let shards = Shards::of(store, &table, stream);
    let (id, shard) = (shard, shards.find(shard).ok_or_else(|| not_found("Shard", shard))?);
    let end = match stream.end {
        Some(end) if shard == 0 && end.segment != StreamEnd::WITH_THE_LOG => (end.segment, 0),
        _ => {
            let closed = store.close_history(&table).await?;
            if closed.time_ms < shards.start_ms(shard) && shard > 0 {
                return Err(Error::new(ErrorName::ServiceUnavailable, "The shard has not begun by this node's clock"));
            }
            (stream.end.map_or(closed.end, |end| end.segment.min(closed.end)), 0)
        }
    };
    let start = (stream.first_segment, 0);
    let first = async || match shard {
        0 => horizon(store, &table).await,
        _ => store.seek_history(&table, shards.start_ms(shard)).await,
    };
    let invalid = |number| Error::invalid(format!("Invalid SequenceNumber for the shard {id}: {}", echo(number)));
    let position = match (number, time_ms) {
        (None, Some(time_ms)) => start.max(store.seek_history(&table, time_ms.max(shards.start_ms(shard))).await?),
        (None, None) if kind == "LATEST" => end,
        (None, None) => start.max(first().await?),
        (Some(number), _) => match parse_sequence_number(number).filter(|(own, _)| *own == shard) {
            Some((1.., (0, 0))) => start.max(first().await?),
            Some((_, (StreamEnd::WITH_THE_LOG, _))) => end,
            // A node that had not heard of the stream's end yet may have returned records behind that end.
            Some((_, position)) if position >= start && (position <= end || stream.end.is_some()) => {
                let (segment, index) = position.min(end);
                if position < end {
                    // Fails if the retention has dropped this segment.
                    store.read_history(&table, &store.history_cursor(&table, (segment, 0))?, 1).await?;
                }
                (segment, index.saturating_sub(u32::from(kind == "AT_SEQUENCE_NUMBER")))
            }
            _ => return Err(invalid(number)),
        },
    };
    let (arn, cursor) = (&stream_names::arn(store, &table, &stream), store.history_cursor(&table, position)?);
    Ok(reply_with("ShardIterator", &ShardIterator { arn, shard, cursor, is_idle: false }.encode()))
}

/// A timestamp of a request, which is in seconds since 1970.
fn timestamp_ms(member: Json<'_>) -> Result<Option<u64>, Error> {
    Ok(member.float()?.map(|seconds| (seconds * 1000.0).round() as u64))
}

/// A position before which the history has no change any more.
async fn horizon(store: &impl Store, table: &Table) -> Result<Position, Error> {
    let page = store.read_history(table, &[], 1).await?;
    Ok(page.changes.first().map_or(page.next, |change| change.position))
}

pub async fn get_records(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let text = violations.require(root.get("ShardIterator")).json.text_or_empty()?;
    let limit = violations.integer(root.get("Limit"), 1..=1000)?.unwrap_or(1000) as u32;
    violations.check()?;
    let mut iterator = ShardIterator::parse(text).ok_or_else(|| Error::invalid("Invalid ShardIterator"))?;
    let (table, stream) = find(store, iterator.arn).await?;
    let is_in_stream = |(segment, _): Position| stream.end.is_none_or(|end| segment < end.segment);

    // Many programs take the first empty page for the end, so that page waits for the acknowledged writes. Later empty
    // pages don't, or each call of an idle consumer would write a segment.
    let (now_ms, end_ms) = (store.now_ms(), Shards::of(store, &table, stream).end_ms(iterator.shard));
    let is_due = end_ms.is_some_and(|end_ms| end_ms <= now_ms);
    let is_deleted = stream.end.is_some_and(|end| end.segment == StreamEnd::WITH_THE_LOG);
    let mut needs_close = !iterator.is_idle && stream.is_enabled() || is_due || is_deleted;
    // A change from clocks that were far ahead stays in this shard, or the stream would stand still until its time.
    let end_ms = end_ms.filter(|end_ms| *end_ms <= now_ms.saturating_add(SKEW_MS));
    let (mut records, mut has_ended, mut is_complete) = (Array::default(), false, false);
    'reads: for _ in 0..READS_MAX {
        let page = store.read_history(&table, &iterator.cursor, limit).await?;
        for change in page.changes.iter().filter(|change| is_in_stream(change.position)) {
            if end_ms.is_some_and(|end_ms| end_ms <= change.time_ms) {
                (iterator.cursor, has_ended) = (store.history_cursor(&table, change.position)?, is_due);
                break 'reads;
            }
            if let Some(record) = record_of(store, &table, (&stream, iterator.shard), change)? {
                let bytes = records.bytes();
                records.push_object(record);
                if bytes > 0 && records.bytes() > PAGE_BYTES_MAX {
                    records.truncate(bytes);
                    iterator.cursor = store.history_cursor(&table, change.position)?;
                    break 'reads;
                }
            }
        }
        iterator.cursor = page.cursor;
        has_ended = !is_in_stream(page.next) && (is_due || end_ms.is_none()) || page.is_caught_up && is_complete;
        if records.bytes() > 0 || has_ended || page.is_caught_up && !needs_close {
            break;
        }
        if page.is_caught_up {
            let closed = store.close_history(&table).await?;
            is_complete = end_ms.map_or(is_deleted, |end_ms| is_due && end_ms <= closed.time_ms);
            needs_close = false;
        }
    }
    store.reserve(2 * records.bytes())?;
    iterator.is_idle = records.bytes() == 0 && !needs_close;
    let mut reply = Object::default();
    if !has_ended {
        reply.put("NextShardIterator", &iterator.encode());
    }
    reply.put_array("Records", records);
    Ok(reply.finish())
}
