//! How requests and replies name a stream, and a position in one of its shards.

use std::time::{Duration, UNIX_EPOCH};

use cartwheel_wire::table::{StreamView, TableStream};

use crate::store::{Position, Store, Table};
use crate::table_names;

pub const VIEWS: [StreamView; 4] =
    [StreamView::NewImage, StreamView::OldImage, StreamView::NewAndOldImages, StreamView::KeysOnly];

/// The end of the year 9999, after which a time has no ISO form.
const LABEL_MS_MAX: u64 = 253_402_300_799_999;

/// The greatest index that a sequence number has room for; a segment has far fewer changes.
const INDEX_MAX: u32 = 9_999_999;

pub fn view_name(view: StreamView) -> &'static str {
    match view {
        StreamView::KeysOnly => "KEYS_ONLY",
        StreamView::NewImage => "NEW_IMAGE",
        StreamView::OldImage => "OLD_IMAGE",
        StreamView::NewAndOldImages => "NEW_AND_OLD_IMAGES",
    }
}

/// An ISO time without a zone, as in DynamoDB.
pub fn label(stream: &TableStream) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(stream.created_ms.min(LABEL_MS_MAX));
    humantime::format_rfc3339_millis(time).to_string().trim_end_matches('Z').to_owned()
}

pub fn arn(store: &impl Store, table: &Table, stream: &TableStream) -> String {
    format!("{}/stream/{}", table_names::arn(store, table), label(stream))
}

/// The table name and the label in the ARN of a stream.
pub fn parse_arn(arn: &str) -> Option<(&str, &str)> {
    let (table, label) = arn.rsplit_once("/stream/")?;
    Some((table_names::name_in_arn(table)?, label))
}

/// The sequence number of a position: the shard's number unless that is 0, `1`, the segment, the index, and the log, which is always 0.
///
/// A record has the number of the position after it. So the number of a shard's start is that of no record, and a
/// consumer that reads after it misses nothing.
pub fn sequence_number(shard: u64, (segment, index): Position) -> String {
    let number = format!("1{segment:015}{:07}00", index.min(INDEX_MAX));
    if shard == 0 { number } else { format!("{shard}{number}") }
}

pub fn parse_sequence_number(text: &str) -> Option<(u64, Position)> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let (shard, number) = text.split_at_checked(text.len().checked_sub(25)?)?;
    let digits = number.strip_prefix('1')?.strip_suffix("00")?;
    let shard = if shard.is_empty() { 0 } else { shard.parse().ok()? };
    Some((shard, (digits[..15].parse().ok()?, digits[15..].parse().ok()?)))
}

/// A position in a stream. It never expires, and needs no seal, since it shows nothing that the role `read` hides.
pub struct ShardIterator<'a> {
    pub arn: &'a str,
    pub shard: u64,
    pub cursor: Vec<u8>,
    /// Whether the page before this position was empty.
    pub is_idle: bool,
}

impl<'a> ShardIterator<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let (arn, rest) = text.split_once('|')?;
        let (is_idle, cursor) = rest.split_once('|')?;
        let (cursor, shard) = cursor.split_once('|').unwrap_or((cursor, "0"));
        let cursor = hex::decode(cursor).ok().filter(|cursor| !cursor.is_empty())?;
        Some(Self { arn, shard: shard.parse().ok()?, cursor, is_idle: is_idle == "1" })
    }

    pub fn encode(&self) -> String {
        let text = format!("{}|{}|{}", self.arn, u8::from(self.is_idle), hex::encode(&self.cursor));
        if self.shard == 0 { text } else { format!("{text}|{}", self.shard) }
    }
}
