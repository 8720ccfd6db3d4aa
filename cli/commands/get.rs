//! `cartwheel get BUCKET KEY`.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::time::SystemTime;

use cartwheel_client::{Bytes, Object, Value, ValueType};
use clap::Args;
use serde::Serialize;
use time::OffsetDateTime;

use crate::bucket_view::{BucketView, Decoded};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::import_export::ms_of;
use crate::output::{self, Format};
use crate::request_options::ReadOptions;
use crate::tokens::{self, Tokens};

pub(super) const SIBLING_HEADER: &str = "--- sibling";

/// Read a key: its values and their context (vector clock)
///
/// Prints the value unchanged, or escaped on a terminal; siblings each follow a header line.
/// A set is printed one element per line, escaped if
/// it is not text, a counter as its total, and a map one field per line. The item of a table, and a Redis hash, list, set
/// or sorted set, are printed as plain JSON.
///
/// With -o json: {"values":[base64, …],
/// "content_types":[TYPE or null, …],"metadata":[[[NAME,VALUE], …], …],"expires_ms":[TIME or null, …],
/// "context":TOKEN}, with a content type, metadata and an expiry in ms since 1970 for each value.
/// A linearizable bucket adds "version":"DIGITS", which is "0" for a missing key. A table adds "attributes" (of the key)
/// and "json" (the plain item), a Redis collection "json", and a map "fields":[[TYPE,NAME], …].
/// Pass the context to `put` or `delete` to replace or delete these
/// values. The exit code is 1 if the key does not exist; the JSON has no values then.
#[derive(Debug, Args)]
pub struct Get {
    /// Bucket name
    bucket: String,
    /// Key, any bytes; in a table PARTITION_KEY/SORT_KEY, or the key attributes as a JSON object
    key: OsString,
    #[command(flatten)]
    options: ReadOptions,
}

#[derive(Serialize)]
pub(super) struct Report {
    values: Vec<String>,
    content_types: Vec<Option<String>>,
    /// The name-value pairs of each value.
    metadata: Vec<Vec<(String, String)>>,
    expires_ms: Vec<Option<u64>>,
    #[serde(flatten)]
    decoded: Decoded,
    #[serde(flatten)]
    tokens: Tokens,
    /// Whether no owner has replied, so that values may be missing.
    from_fallbacks: bool,
}

impl Get {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let (key, object, view) = connection::block_on(self.read(target))?;
        match format {
            Some(Format::Json) => output::json(&report(&view, &key, &object))?,
            Some(Format::Table) => output::line(&as_table(&view, &object))?,
            None if view.value_type == ValueType::Bytes => print_values(&view, &object)?,
            None => print_lines(&view, &object)?,
        }
        if object.is_absent() { Err(view.not_found(&self.bucket, &key, format)) } else { Ok(()) }
    }

    /// Returns the stored key, its values, and the view of the bucket.
    async fn read(&self, target: &Target) -> Result<(Bytes, Object, BucketView), Failure> {
        let client = target.connect().await?;
        let view = BucketView::fetch(&client, &self.bucket).await?;
        let key = view.key(&self.key)?;
        let object = self.options.read(client.bucket(&self.bucket).get(&key)).send().await?;
        Ok((key, object, view))
    }
}

pub(super) fn report(view: &BucketView, key: &[u8], object: &Object) -> Report {
    let values = object.values.iter();
    let content_type = |value: &Value| {
        let content_type = value.attributes.content_type.clone();
        Some(content_type).filter(|content_type| !content_type.is_empty())
    };
    Report {
        from_fallbacks: object.from_fallbacks,
        expires_ms: values.clone().map(|value| value.expires.map(ms_of)).collect(),
        content_types: values.clone().map(content_type).collect(),
        metadata: values.clone().map(|value| value.attributes.metadata.clone()).collect(),
        values: values.map(|value| tokens::base64(&value.bytes)).collect(),
        decoded: view.decoded(key, &object.values),
        tokens: Tokens::new(&object.context, object.version),
    }
}

fn as_table(view: &BucketView, object: &Object) -> String {
    let mut table = output::table(&["value", "bytes", "content type", "expires"]);
    for value in &object.values {
        table.add_row([
            view.value_text(value),
            value.bytes.len().to_string(),
            output::readable(value.attributes.content_type.as_bytes()),
            value.expires.map(as_text).unwrap_or_default(),
        ]);
    }
    format!("{table}\n{}", Tokens::new(&object.context, object.version).as_text())
}

fn as_text(time: SystemTime) -> String {
    match OffsetDateTime::from_unix_timestamp((ms_of(time) / 1000).cast_signed()) {
        Ok(time) => format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second()),
        Err(_) => "after the year 9999".to_owned(),
    }
}

/// Prints the elements of a set, the total of a counter, or the fields of a map.
fn print_lines(view: &BucketView, object: &Object) -> io::Result<()> {
    let mut lines = String::new();
    for value in &object.values {
        if let Some((_, name)) = view.field(value) {
            lines += &(output::readable(name.as_bytes()) + "\t");
        }
        lines += &(output::readable(&value.bytes) + "\n");
    }
    output::lines(&lines)
}

/// Prints one value unchanged, or each sibling after a header with its length.
fn print_values(view: &BucketView, object: &Object) -> Result<(), Failure> {
    if let [value] = &object.values[..]
        && let Some(json) = view.json(value)
    {
        return Ok(output::line(&json)?);
    }
    let count = object.values.len();
    for (index, value) in object.values.iter().enumerate() {
        if count > 1 {
            let (number, bytes) = (index + 1, value.bytes.len());
            let header = format!("{SIBLING_HEADER} {number} of {count}, {bytes} bytes\n");
            output::lines(&header)?;
        }
        output::value(&value.bytes)?;
        // On a terminal a newline keeps the prompt on its own line; a file gets only the value's bytes.
        if count > 1 || io::stdout().is_terminal() && !value.bytes.ends_with(b"\n") {
            output::lines("\n")?;
        }
    }
    if count > 1 {
        let token = tokens::token(&object.context);
        output::note(&format!("to replace all {count}: put with --context {token}"));
    }
    Ok(())
}
