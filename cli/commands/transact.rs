//! `cartwheel transact -- ITEM + ITEM …`.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bytes::Bytes;
use cartwheel_client::{Client, Item, ItemResult, Object, RequestId};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, Parser};
use serde_json::json;

use crate::bucket_view::{BucketView, BucketViews};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::request_options::{Expiry, with_expiry};
use crate::tokens;

const SEPARATOR: &str = "+";

/// Change up to 1000 keys, all or none; or read them at one instant
///
/// The keys are of linearizable buckets. The items follow `--`, with `+` between:
///
///   put BUCKET KEY VALUE [--ttl DURATION]
///   add BUCKET KEY NUMBER [--bound NUMBER] [--ttl DURATION]
///   delete BUCKET KEY
///   check BUCKET KEY
///
/// Each may have one condition: --if-absent, --if-exists, --if-version NUMBER or
/// --if-value TEXT. If a condition is false, nothing changes, the error names the
/// item by its number from 0, and the exit code is 3.
///
/// If all items are `get BUCKET KEY`, the command prints a snapshot of these keys.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct Transact {
    /// Unique text: within ten minutes, a repeat of the command with this text has no further effect
    #[arg(long, value_name = "TEXT")]
    request_id: Option<String>,
    /// Items, separated by +
    #[arg(last = true, required = true)]
    items: Vec<OsString>,
}

#[derive(Debug, Parser)]
#[command(name = "cartwheel transact --", no_binary_name = true, disable_help_subcommand = true)]
enum ItemWords {
    /// Store a value
    Put {
        #[command(flatten)]
        key: ConditionalKey,
        #[arg(allow_hyphen_values = true)]
        value: OsString,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Add a number to decimal text
    Add {
        #[command(flatten)]
        key: ConditionalKey,
        #[arg(allow_negative_numbers = true)]
        number: i64,
        /// Greatest total, or the least for a negative number
        #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
        bound: Option<i64>,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Delete a key
    Delete(ConditionalKey),
    /// Only check a condition
    Check(ConditionalKey),
    /// Read a key of a snapshot
    Get { bucket: String, key: OsString },
}

#[derive(Debug, Args)]
struct ConditionalKey {
    bucket: String,
    key: OsString,
    /// The key must have no value
    #[arg(long, group = "condition")]
    if_absent: bool,
    /// The key must have a value
    #[arg(long, group = "condition")]
    if_exists: bool,
    /// The key must have this version
    #[arg(long, value_name = "NUMBER", group = "condition")]
    if_version: Option<u64>,
    /// The key must have this value
    #[arg(long, value_name = "TEXT", group = "condition", allow_hyphen_values = true)]
    if_value: Option<OsString>,
}

impl Transact {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let all = match parse(&self.items) {
            Ok(all) => all,
            Err(error) => {
                // If standard error is closed, the exit code still reports the error.
                let _ = error.print();
                return Err(Failure::Exited(u8::try_from(error.exit_code()).unwrap_or(u8::MAX)));
            }
        };
        let is_snapshot = matches!(all[..], [ItemWords::Get { .. }, ..]);
        connection::block_on(async {
            let client = target.connect().await?;
            let (views, mut keys, mut items) = (BucketViews::fetch(&client).await?, Vec::new(), Vec::new());
            for words in all {
                let view = views.of(words.bucket());
                let (key, item) = words.into_item(&client, &view)?;
                keys.push((view, key));
                items.push(item);
            }
            if is_snapshot {
                return show_snapshot(&keys, &client.snapshot(&items).await?, format);
            }
            let mut transaction = client.transact(items);
            if let Some(text) = &self.request_id {
                transaction = transaction.request_id(RequestId::of_text(text));
            }
            show_results(&keys, &transaction.await.map_err(Failure::Write)?, format)
        })
    }
}

fn parse(words: &[OsString]) -> Result<Vec<ItemWords>, clap::Error> {
    let items = words.split(|word| word == SEPARATOR).map(|words| ItemWords::try_parse_from(words).map_err(with_tip));
    let items = items.collect::<Result<Vec<_>, _>>()?;
    let gets = items.iter().filter(|item| matches!(item, ItemWords::Get { .. })).count();
    if gets > 0 && gets < items.len() {
        let message = "`get` can't be mixed with other items: read a snapshot first, and then write with --if-version";
        return Err(ItemWords::command().error(ErrorKind::ArgumentConflict, message));
    }
    Ok(items)
}

/// Adds a tip to an unknown-argument error: the parser of one item does not know the rest of the command.
fn with_tip(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::UnknownArgument {
        let tip = "separate items with `+`, and put options such as --request-id before `--`";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

impl ItemWords {
    fn bucket(&self) -> &str {
        match self {
            Self::Put { key, .. } | Self::Add { key, .. } | Self::Delete(key) | Self::Check(key) => &key.bucket,
            Self::Get { bucket, .. } => bucket,
        }
    }

    fn into_item(self, client: &Client, view: &BucketView) -> Result<(Bytes, Item), Failure> {
        Ok(match self {
            Self::Put { key, value, expiry } => {
                let (_, value) = view.key_and_value(&key.key, tokens::word(value))?;
                let (key, item) = key.into_item(client, view)?;
                (key, with_expiry!(item.put(value), expiry))
            }
            Self::Add { key, number, bound, expiry } => {
                let (key, item) = key.into_item(client, view)?;
                let item = match bound {
                    Some(bound) => item.add_within(number, bound),
                    None => item.add(number),
                };
                (key, with_expiry!(item, expiry))
            }
            Self::Delete(key) => {
                let (key, item) = key.into_item(client, view)?;
                (key, item.delete())
            }
            Self::Check(key) => key.into_item(client, view)?,
            Self::Get { bucket, key } => {
                let key = view.key(&key)?;
                (key.clone(), client.bucket(&bucket).item(key))
            }
        })
    }
}

impl ConditionalKey {
    fn into_item(self, client: &Client, view: &BucketView) -> Result<(Bytes, Item), Failure> {
        let key = view.key(&self.key)?;
        let mut item = client.bucket(&self.bucket).item(&key);
        if self.if_absent {
            item = item.if_absent();
        } else if self.if_exists {
            item = item.if_exists();
        } else if let Some(version) = self.if_version {
            item = item.if_version(version);
        } else if let Some(value) = self.if_value {
            item = item.if_value(tokens::word(value));
        }
        Ok((key, item))
    }
}

fn show_snapshot(keys: &[(BucketView, Bytes)], objects: &[Object], format: Option<Format>) -> Result<(), Failure> {
    let (mut items, mut lines) = (Vec::new(), Vec::new());
    for ((view, key), object) in keys.iter().zip(objects) {
        items.push(view.entry(key, object));
        lines.push(view.line(key, &object.values));
    }
    // Not `json!`, which would round the numbers of an item.
    Ok(output::show(format, &BTreeMap::from([("items", items)]), |_| lines.join("\n"))?)
}

fn show_results(keys: &[(BucketView, Bytes)], results: &[ItemResult], format: Option<Format>) -> Result<(), Failure> {
    let mut table = output::table(&["key", "version", "total"]);
    let mut items = Vec::new();
    for ((view, key), ItemResult { version, total }) in keys.iter().zip(results) {
        table.add_row([
            view.key_text(key),
            version.to_string(),
            total.map_or(String::new(), |total| total.to_string()),
        ]);
        items.push(json!({ "version": version.to_string(), "total": total }));
    }
    Ok(output::show(format, &json!({ "items": items }), |_| table.to_string())?)
}
