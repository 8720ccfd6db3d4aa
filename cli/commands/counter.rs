//! `cartwheel counter add BUCKET KEY [NUMBER]`.

use std::ffi::OsString;

use cartwheel_client::RequestId;
use clap::{Args, Subcommand};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::request_options::{Expiry, UpdateOptions, with_expiry};
use crate::tokens;

/// Add a number to a counter
///
/// The bucket must have been created with --type counter or --linearizable. `cartwheel get` prints the total, and
/// `cartwheel delete` resets it.
#[derive(Debug, Args)]
pub struct Counter {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a number, and print the total; with --ttl the whole counter expires that long after its first increment
    ///
    /// An increment never counts twice. If its outcome is unknown, the command fails, and says so.
    Add(Add),
}

#[derive(Debug, Args)]
struct Add {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
    key: OsString,
    /// Number to add; a negative number subtracts
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    number: i64,
    /// Fail with exit code 3 if the total would rise above this bound, or fall below it. Needs a linearizable bucket
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    bound: Option<i64>,
    /// Unique text: within ten minutes, a repeat with this text does not count again. Needs a linearizable bucket
    #[arg(long, value_name = "TEXT")]
    request_id: Option<String>,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    options: UpdateOptions,
}

impl Counter {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let Action::Add(add) = self.action;
        let counted = connection::block_on(async {
            let bucket = target.connect().await?.bucket(&add.bucket);
            let mut request = bucket.counter(tokens::word(add.key.clone())).add(add.number);
            if let Some(bound) = add.bound {
                request = request.bound(bound);
            }
            if let Some(text) = &add.request_id {
                request = request.request_id(RequestId::of_text(text));
            }
            add.options.increment(with_expiry!(request, add.expiry)).await.map_err(Failure::Write)
        })?;
        Ok(output::show(format, &serde_json::json!({ "total": counted.total }), |_| counted.total.to_string())?)
    }
}
