//! Errors of starting a node.

use cartwheel::membership::BootstrapError;
use cartwheel::message::hello::VersionRange;
use cartwheel::store::StoreError;

use crate::bridge::MissingHandler;
use crate::extension::ExtensionError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener can't be opened.
    #[error("can't listen on {address}: {error}")]
    Listen { address: String, error: std::io::Error },
    #[error(transparent)]
    Handler(#[from] MissingHandler),
    #[error(transparent)]
    Extension(#[from] ExtensionError),
    /// The node may not found a cluster.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The node was force-removed.
    #[error("{0}")]
    ForceRemoved(String),
    #[error(
        "cluster version {active} is active, and this program speaks versions {spoken}: start a program that speaks version {active}"
    )]
    Version { active: u16, spoken: VersionRange },
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A shard that stopped during the start.
    #[error("shard {shard} did not start")]
    Shard { shard: u16 },
}
