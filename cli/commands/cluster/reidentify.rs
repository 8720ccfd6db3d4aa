//! `cartwheel cluster reidentify`.

use std::io;
use std::path::{Path, PathBuf};

use cartwheel::cluster::reidentify;
use cartwheel_storage::OfflineStore;
use clap::{Args, ValueHint};
use serde_json::json;

use crate::error::failure::Failure;
use crate::node::sources::Sources;
use crate::node::{FirstContact, ServeError, version_mark};
use crate::output::{self, Format};

/// Give a copied data directory the cluster id, secret and addresses of a new configuration
///
/// Run it on each copy before its first start, and never on a directory that the original cluster still uses. The
/// configuration keeps node.id, ring.partitions, cluster.founding_version and the ids in cluster.members. The copy
/// forgets all addresses of the original.
#[derive(Debug, Args)]
pub struct Reidentify {
    /// The new configuration file of the node, with a new cluster.id and cluster.secret
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    config: PathBuf,
    /// The copied directory (node.data_dir)
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data: Option<String>,
}

impl Reidentify {
    pub fn run(self, format: Option<Format>) -> Result<(), Failure> {
        // The settings that a seed has sent are the original's, so they do not complete this configuration.
        let config = Sources::of_stopped_node(&self.config, self.data.as_deref())?.load()?;
        let path = Path::new(&config.node.data_dir);
        version_mark::check(path).map_err(ServeError::from)?;
        let store = OfflineStore::open(path).map_err(ServeError::from)?;
        let written = reidentify(&config, |key| store.metadata(key)).and_then(|batch| Ok(store.write(&batch)?));
        written.map_err(|cause| Failure::File {
            action: "reidentify",
            path: path.to_owned(),
            cause: io::Error::other(cause),
        })?;
        FirstContact::forget(path)?;
        let cluster = config.cluster.id.to_string();
        let report = json!({ "data_dir": path, "cluster": cluster });
        Ok(output::show(format, &report, |_| format!("{} now belongs to cluster {cluster}.", path.display()))?)
    }
}
