//! `cartwheel ask`.

use cartwheel::message::client::AskExtension;
use clap::Args;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output;

/// Send a request to an extension, and print the reply as JSON
///
/// One node handles the request. The command may retry at another node, as for any request. An unknown extension or
/// request gets the list of the known ones.
#[derive(Debug, Args)]
pub struct Ask {
    /// The name of the extension, as `cartwheel status` shows it
    extension: String,
    /// The name of the request's type, such as GetCount
    request: String,
    /// The fields of the request, as JSON
    json: Option<String>,
}

impl Ask {
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        let ask =
            AskExtension { extension: self.extension, request: self.request, json: self.json.unwrap_or_default() };
        connection::block_on(async {
            let reply = target.connect().await?.ask(&ask).await?;
            Ok(output::line(&reply)?)
        })
    }
}
