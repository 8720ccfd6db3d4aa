//! `cartwheel map update BUCKET KEY`.

use std::ffi::OsString;

use clap::{ArgGroup, Args, Subcommand};
use serde::Serialize;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::request_options::{Expiry, UpdateOptions, with_expiry};
use crate::tokens;

/// Set, increment and remove the fields of a map
///
/// The bucket must have been created with --type map. Concurrent changes merge by themselves, and an update of a field
/// survives a concurrent removal. `get` prints the fields, and `delete` removes all of them.
#[derive(Debug, Args)]
pub struct Map {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Change several fields in one write; the removals come first
    ///
    /// Prints the total if exactly one counter is incremented. With -o json: {"found":NUMBER,"total":NUMBER or null}, where
    /// `found` counts the removed fields. An increment never counts twice. If its outcome is unknown, the command fails, and
    /// says so. --ttl applies to each value, and to each new counter.
    Update(Update),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
struct Update {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
    key: OsString,
    /// Set a value; the last writer wins
    #[arg(long, value_name = "NAME=VALUE", group = "changes", value_parser = value)]
    set: Vec<(String, String)>,
    /// Add a number to a counter; a negative number subtracts
    #[arg(long, value_name = "NAME=NUMBER", group = "changes", value_parser = increment)]
    increment: Vec<(String, i64)>,
    /// Remove a field
    #[arg(long, value_name = "NAME", group = "changes")]
    remove: Vec<String>,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    options: UpdateOptions,
}

#[derive(Serialize)]
struct Report {
    found: usize,
    total: Option<i64>,
}

impl Map {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let Action::Update(Update { bucket, key, set, increment, remove, expiry, options }) = self.action;
        let updated = connection::block_on(async {
            let mut update = target.connect().await?.bucket(&bucket).map(tokens::word(key)).update();
            for name in remove {
                update = update.remove(name);
            }
            for (name, value) in set {
                update = update.set(name, value);
            }
            for (name, delta) in increment {
                update = update.increment(name, delta);
            }
            options.update_map(with_expiry!(update, expiry)).await.map_err(Failure::Write)
        })?;
        match (format, updated.total) {
            (Some(Format::Json), total) => output::json(&Report { found: updated.written.found, total })?,
            (_, Some(total)) => output::line(&total.to_string())?,
            (_, None) => {}
        }
        Ok(())
    }
}

fn value(word: &str) -> Result<(String, String), &'static str> {
    let (name, value) = word.split_once('=').ok_or("expected NAME=VALUE, such as note=fragile")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn increment(word: &str) -> Result<(String, i64), &'static str> {
    let expected = "expected NAME=NUMBER with a whole number of 64 bits, such as milk=2";
    let (name, delta) = word.rsplit_once('=').ok_or(expected)?;
    Ok((name.to_owned(), delta.parse().map_err(|_| expected)?))
}
