//! `cartwheel set add|remove|contains BUCKET KEY ELEMENT...`.

use std::ffi::OsString;

use cartwheel_client::Client;
use clap::{Args, Subcommand};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::request_options::{Expiry, UpdateOptions, with_expiry};
use crate::tokens;

/// Add elements to a set, remove them, or look for one
///
/// The bucket must have been created with --type set. Concurrent changes merge by themselves, and an add wins over a
/// concurrent remove. `get` prints the elements, and `delete` removes all of them. With -o json: {"found":NUMBER}, how
/// many of the elements the set had.
#[derive(Debug, Args)]
pub struct Set {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add up to 256 elements in one write; --ttl applies to each element
    Add {
        #[command(flatten)]
        elements: Elements,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Remove up to 256 elements in one write
    Remove(Elements),
    /// Look for an element; the exit code is 1 if the set lacks it
    Contains {
        /// Bucket name
        bucket: String,
        /// Key, any bytes
        key: OsString,
        /// Element, any bytes
        #[arg(allow_negative_numbers = true)]
        element: OsString,
    },
}

#[derive(Debug, Args)]
struct Elements {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
    key: OsString,
    /// Elements, any bytes
    #[arg(required = true, value_name = "ELEMENT", allow_negative_numbers = true)]
    words: Vec<OsString>,
    #[command(flatten)]
    options: UpdateOptions,
}

impl Set {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let found = connection::block_on(async { self.action.perform(&target.connect().await?).await })?;
        match format {
            Some(_) => Ok(output::show(format, &serde_json::json!({ "found": found }), |_| format!("found {found}"))?),
            None => Ok(()),
        }
    }
}

impl Action {
    /// Returns how many of the given elements the set had.
    async fn perform(self, client: &Client) -> Result<usize, Failure> {
        let written = match self {
            Self::Add { elements: Elements { bucket, key, words, options }, expiry } => {
                let add = client.bucket(&bucket).set(tokens::word(key)).add_all(words.into_iter().map(tokens::word));
                options.add(with_expiry!(add, expiry)).await
            }
            Self::Remove(Elements { bucket, key, words, options }) => {
                let set = client.bucket(&bucket).set(tokens::word(key));
                options.remove(set.remove_all(words.into_iter().map(tokens::word))).await
            }
            Self::Contains { bucket, key, element } => {
                let element = tokens::word(element);
                let has_it = client.bucket(&bucket).set(tokens::word(key)).contains(&element).await?;
                return if has_it {
                    Ok(1)
                } else {
                    Err(Failure::NoElement { element: output::readable(&element).to_string() })
                };
            }
        };
        Ok(written.map_err(Failure::Write)?.found)
    }
}
