//! `cartwheel get BUCKET KEY`.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::time::SystemTime;

use cartwheel_client::{Object, Value, ValueType};
use clap::Args;
use serde::Serialize;
use time::OffsetDateTime;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::import_export::ms_of;
use crate::output::{self, Format};
use crate::policy::policy;
use crate::request_options::ReadOptions;
use crate::tokens::{self, Tokens};

/// Read a key: its values and their context (vector clock)
///
/// Prints the value unchanged; siblings each follow a header line. A set is printed one element per line, escaped if
/// it is not text, and a counter as its total.
///
/// With -o json: {"values":[base64, …],
/// "content_types":[TYPE or null, …],"metadata":[[[NAME,VALUE], …], …],"expires_ms":[TIME or null, …],
/// "context":TOKEN}, with a content type, metadata and an expiry in ms since 1970 for each value.
/// A linearizable bucket adds "version":"DIGITS", which is "0" for a missing key.
/// Pass the context to `put` or `delete` to replace or delete these
/// values. The exit code is 1 if the key does not exist; the JSON has no values then.
#[derive(Debug, Args)]
pub struct Get {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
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
    tokens: Tokens,
    /// Whether no owner has replied, so that values may be missing.
    from_fallbacks: bool,
}

impl Get {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let key = tokens::word(self.key.clone());
        let (object, value_type) = connection::block_on(self.read(target, &key, format))?;
        match format {
            Some(Format::Json) => output::json(&report(&object))?,
            Some(Format::Table) => output::line(&as_table(&object))?,
            None if value_type == ValueType::Bytes => print_values(&object)?,
            None => print_lines(&object)?,
        }
        if object.is_absent() { Err(Failure::not_found(self.bucket, &key, format)) } else { Ok(()) }
    }

    /// Reads the key, and the type of its values if the output depends on the type.
    async fn read(&self, target: &Target, key: &[u8], format: Option<Format>) -> Result<(Object, ValueType), Failure> {
        let client = target.connect().await?;
        let request = client.bucket(&self.bucket).get(key);
        let object = self.options.read(request).send().await?;
        let value_type = if format.is_some() || object.is_absent() {
            ValueType::default()
        } else {
            policy(&client, &self.bucket).await?.value_type
        };
        Ok((object, value_type))
    }
}

pub(super) fn report(object: &Object) -> Report {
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
        tokens: Tokens::new(&object.context, object.version),
    }
}

fn as_table(object: &Object) -> String {
    let mut table = output::table(&["value", "bytes", "content type", "expires"]);
    for value in &object.values {
        table.add_row([
            output::readable(&value.bytes),
            value.bytes.len().to_string(),
            value.attributes.content_type.clone(),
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

/// Prints the elements of a set, or the total of a counter.
fn print_lines(object: &Object) -> io::Result<()> {
    let lines = object.values.iter().map(|value| output::readable(&value.bytes) + "\n");
    output::raw(lines.collect::<String>().as_bytes())
}

/// Prints one value unchanged, or each sibling after a header with its length.
fn print_values(object: &Object) -> Result<(), Failure> {
    let count = object.values.len();
    for (index, value) in object.values.iter().enumerate() {
        if count > 1 {
            let (number, bytes) = (index + 1, value.bytes.len());
            let header = format!("--- sibling {number} of {count}, {bytes} bytes\n");
            output::raw(header.as_bytes())?;
        }
        output::raw(&value.bytes)?;
        // On a terminal a newline keeps the prompt on its own line; a file gets only the value's bytes.
        if count > 1 || io::stdout().is_terminal() && !value.bytes.ends_with(b"\n") {
            output::raw(b"\n")?;
        }
    }
    if count > 1 {
        let token = tokens::token(&object.context);
        output::note(&format!("to replace all {count}: put with --context {token}"));
    }
    Ok(())
}
