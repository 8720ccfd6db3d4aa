//! `cartwheel counters`.

use cartwheel::message::client::CountersDescription;
use cartwheel_client::Client;
use clap::Args;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::members;
use crate::output::{self, Format};

/// Show every member's metrics for Prometheus: requests, backpressure, tombstones
///
/// Counters start at zero when their node starts. `cartwheel_overloads_total` counts the requests that were refused as
/// overloaded (backpressure). With -o json the counters have the names of docs/reference/ADMIN_MESSAGES.md. The exit code is 0 if
/// any node replies and 4 if none does; members that do not reply are named on standard error.
#[derive(Debug, Args)]
pub struct Counters {}

impl Counters {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let request = async |client: Client| client.counters().await;
        let replies = connection::block_on(members::ask_each(target, request))?;
        let mut nodes: Vec<CountersDescription> = Vec::new();
        for member in replies {
            member.silence().inspect(|line| output::note(line));
            nodes.extend(member.reply);
        }
        Ok(output::show(format, &nodes, |nodes| cartwheel_http::counters_as_text(nodes))?)
    }
}
