//! `cartwheel check-config FILE`.

use std::path::PathBuf;

use cartwheel::config::Config;
use cartwheel_actors::extension::Extension;
use clap::{Args, ValueHint};
use serde::Serialize;

use crate::configuration::Sources;
use crate::failure::Failure;
use crate::node;
use crate::output::{self, Format};

/// Check a configuration file; an error names the setting and the rule it breaks
///
/// Environment variables (CARTWHEEL_SECTION__KEY) override the file, as in `serve`.
/// The exit code is 0 if the configuration is valid, else 2. A new node without cluster.members asks its seed
/// for them: the exit code is 3 if that fails.
#[derive(Debug, Args)]
pub struct CheckConfig {
    /// Configuration file
    #[arg(value_hint = ValueHint::FilePath)]
    file: PathBuf,
}

/// The node that the configuration describes.
#[derive(Serialize)]
struct Report {
    file: String,
    node: u64,
    members: usize,
    client: String,
    bridge: String,
    data_dir: String,
}

impl CheckConfig {
    pub fn run(self, format: Option<Format>, extensions: &[Extension]) -> Result<(), Failure> {
        let mut sources = Sources::default();
        sources.file(&self.file)?;
        sources.environment(crate::configuration::variables())?;
        let (config, ..) = node::load(sources, extensions, node::Asking::Once)?;
        let report = self.report(&config);
        Ok(output::show(format, &report, as_text)?)
    }

    fn report(&self, config: &Config) -> Report {
        Report {
            file: self.file.display().to_string(),
            node: config.node.id.0,
            members: config.cluster.members.len(),
            client: config.client_address().to_owned(),
            bridge: config.bridge_address().to_owned(),
            data_dir: config.node.data_dir.clone(),
        }
    }
}

fn as_text(report: &Report) -> String {
    format!(
        "{}: ok: node-{} of {} members, client address {}, bridge address {}, data in {}",
        report.file, report.node, report.members, report.client, report.bridge, report.data_dir
    )
}
