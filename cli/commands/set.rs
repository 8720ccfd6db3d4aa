//! `cartwheel set add|remove BUCKET KEY ELEMENT...`.

use std::ffi::OsString;

use clap::{Args, Subcommand};

use crate::arguments::Target;
use crate::failure::Failure;
use crate::request_options::{Expiry, UpdateOptions};
use crate::{connection, tokens};

/// Add elements to a set, or remove them
///
/// The bucket must have been created with --type set. Concurrent changes merge by themselves, and an add wins over a
/// concurrent remove. `get` prints the elements, and `delete` removes all of them.
#[derive(Debug, Args)]
pub struct Set {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add elements, one by one; --ttl applies to each element
    Add {
        #[command(flatten)]
        elements: Elements,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Remove elements, one by one
    Remove(Elements),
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
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        let (Action::Add { elements, .. } | Action::Remove(elements)) = &self.action;
        connection::block_on(async {
            let bucket = target.connect().await?.bucket(&elements.bucket);
            let set = bucket.set(tokens::word(elements.key.clone()));
            for (done, element) in elements.words.iter().cloned().map(tokens::word).enumerate() {
                let sent = match &self.action {
                    Action::Add { expiry, .. } => elements.options.put(expiry.put(set.add(element))).await,
                    Action::Remove(_) => elements.options.remove(set.remove(element)).await,
                };
                sent.map_err(|error| match done {
                    0 => Failure::Write(error),
                    _ => Failure::Element { done, error },
                })?;
            }
            Ok(())
        })
    }
}
