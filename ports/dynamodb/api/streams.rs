//! The operations of DynamoDB Streams. A stream has one shard: a range of the log of its table's history.

use cartwheel_items::{Json, echo};
use cartwheel_wire::table::TableStream;
use serde_json::{Value, json};

use crate::constraints::{Member, Violations};
use crate::description::describe_key;
use crate::error::{Error, ErrorName};
use crate::reply::{Array, Object, reply_with};
use crate::store::{Access, Position, Store, Table};
use crate::stream_names::{self, ShardIterator, parse_arn, parse_sequence_number, sequence_number, shard_id};
use crate::stream_records::record_of;
use crate::table_names;

const ITERATOR_TYPES: [&str; 4] = ["TRIM_HORIZON", "LATEST", "AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"];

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
        let stream = table.schema.stream.filter(|stream| stream_names::label(stream) == label)?;
        Some((table, stream))
    };
    if let Some(found) = store.table(name, Access::Read).await?.and_then(with_stream) {
        return Ok(found);
    }
    // A consumer does not retry this error, and the stream may be new to this node.
    store.refresh_tables().await?;
    store.table(name, Access::Read).await?.and_then(with_stream).ok_or_else(|| not_found("Stream", arn))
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
        Some(arn) => parse_arn(arn).ok_or_else(|| Error::invalid("Invalid ExclusiveStartStreamArn"))?.0,
        None => "",
    };
    let tables = if request.has("TableName") {
        vec![table_names::find(store, table_names::of_table(request)?, Access::Read).await?]
    } else {
        store.tables()
    };
    let mut streams = Vec::new();
    for table in tables.iter().filter(|table| table.name.as_str() > after) {
        streams.extend(table.schema.stream.map(|stream| summary(store, table, &stream)));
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
    violations.integer(root.get("Limit"), 1..=100)?;
    let after = request.get("ExclusiveStartShardId").text_or_empty()?;
    let filter = root.get("ShardFilter");
    filter.json.object()?;
    let wants_children = violations.one_of(filter.get("Type"), &["CHILD_SHARDS"])?.is_some();
    violations.check()?;
    let (table, stream) = find(store, arn).await?;

    let mut range = json!({"StartingSequenceNumber": sequence_number((stream.first_segment, 0))});
    if let Some(end) = stream.end {
        range["EndingSequenceNumber"] = json!(sequence_number((end.segment, 0)));
    }
    let (id, mut shards) = (shard_id(&table, &stream), Vec::new());
    if id.as_str() > after && !wants_children {
        shards.push(json!({"ShardId": id, "SequenceNumberRange": range}));
    }
    let mut description = summary(store, &table, &stream);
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
    let (table, stream) = find(store, arn).await?;
    if shard != shard_id(&table, &stream) {
        return Err(not_found("Shard", shard));
    }
    let start = (stream.first_segment, 0);
    let end = match stream.end {
        Some(end) => (end.segment, 0),
        None => (store.close_history(&table).await?.end, 0),
    };
    let position = match number {
        None if kind == "LATEST" => end,
        None => start.max(horizon(store, &table).await?),
        Some(number) => {
            // A node that had not heard of the stream's end yet may have returned records behind that end.
            let is_valid = |own: &Position| *own >= start && (*own <= end || stream.end.is_some());
            let Some(position) = parse_sequence_number(number).filter(is_valid) else {
                return Err(Error::invalid(format!("Invalid SequenceNumber for the shard {shard}: {}", echo(number))));
            };
            let (segment, index) = position.min(end);
            if position < end {
                // Fails if the retention has dropped this segment.
                store.read_history(&table, &store.history_cursor(&table, (segment, 0))?, 1).await?;
            }
            (segment, index.saturating_sub(u32::from(kind == "AT_SEQUENCE_NUMBER")))
        }
    };
    let (arn, cursor) = (&stream_names::arn(store, &table, &stream), store.history_cursor(&table, position)?);
    Ok(reply_with("ShardIterator", &ShardIterator { arn, cursor, is_idle: false }.encode()))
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
    let mut needs_close = !iterator.is_idle && stream.is_enabled();
    let (mut records, mut has_ended) = (Array::default(), false);
    'reads: for _ in 0..READS_MAX {
        let page = store.read_history(&table, &iterator.cursor, limit).await?;
        for change in page.changes.iter().filter(|change| is_in_stream(change.position)) {
            if let Some(record) = record_of(store, &table, &stream, change)? {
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
        has_ended = !is_in_stream(page.next);
        if records.bytes() > 0 || has_ended || page.is_caught_up && !needs_close {
            break;
        }
        if page.is_caught_up {
            store.close_history(&table).await?;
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
