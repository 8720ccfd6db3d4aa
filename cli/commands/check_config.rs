//! `cartwheel check-config FILE`.

use std::path::{Path, PathBuf};

use cartwheel::config::Config;
use cartwheel_actors::extension::Extension;
use clap::{Args, ValueHint};
use serde::Serialize;

use crate::error::failure::Failure;
use crate::node;
use crate::node::sources::Sources;
use crate::output::{self, Format};

/// Placeholder for a seed's reply, so that all other settings can be checked without a seed.
const ANY_CLUSTER: &str = r#"[cluster]
id = "00000000000000000000000000000001"
members = [{ id = 1, client = "127.0.0.1:1", bridge = "127.0.0.1:2" }]
"#;

/// Check a configuration file; an error names the setting and the rule it breaks
///
/// Environment variables (CARTWHEEL_SECTION__KEY) override the file, as in `serve`.
/// The exit code is 0 if the configuration is valid, else 2. A new node without cluster.members fetches the members
/// from its seed: the exit code is 3 if that fails. Without a seed, only the node's own settings are checked.
#[derive(Debug, Args)]
pub struct CheckConfig {
    /// Configuration file
    #[arg(value_hint = ValueHint::FilePath)]
    file: PathBuf,
}

#[derive(Serialize)]
struct Report {
    file: String,
    node: u64,
    /// The number of members; unknown until a new node has asked a seed.
    members: Option<usize>,
    client: String,
    bridge: String,
    data_dir: String,
}

impl CheckConfig {
    pub fn run(self, format: Option<Format>, extensions: &[Extension]) -> Result<(), Failure> {
        let mut sources = Sources::default();
        sources.file(&self.file)?;
        sources.environment(crate::node::sources::variables())?;
        let awaits_seed = node::FirstContact::awaits_seed(&sources);
        if awaits_seed {
            sources.text(Path::new("the seed"), ANY_CLUSTER)?;
            sources.lower_last();
        }
        let (config, ..) = node::load(sources, extensions, node::Asking::Once)?;
        node::TlsFiles::load(&config.tls, Some(config.node.id))?;
        let report = self.report(&config, awaits_seed);
        Ok(output::show(format, &report, as_text)?)
    }

    fn report(&self, config: &Config, awaits_seed: bool) -> Report {
        Report {
            file: self.file.display().to_string(),
            node: config.node.id.0,
            members: (!awaits_seed).then_some(config.cluster.members.len()),
            client: config.client_address().to_owned(),
            bridge: config.bridge_address().to_owned(),
            data_dir: config.node.data_dir.clone(),
        }
    }
}

fn as_text(report: &Report) -> String {
    let cluster = match report.members {
        Some(members) => format!("of {members} members"),
        None => "needs --seed at its first start".to_owned(),
    };
    format!(
        "{}: ok: node-{} {cluster}, client address {}, bridge address {}, data in {}",
        report.file, report.node, report.client, report.bridge, report.data_dir
    )
}
