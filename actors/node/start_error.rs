//! Errors of starting a node.

use cartwheel::membership::BootstrapError;
use cartwheel::store::StoreError;

use crate::bridge::MissingHandler;
use crate::extension::ExtensionError;

/// An error of starting a node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener can't be opened.
    #[error("can't listen on {address}: {error}")]
    Listen {
        address: String,
        error: std::io::Error,
    },
    /// A message without a handler.
    #[error(transparent)]
    Handler(#[from] MissingHandler),
    /// An invalid set of extensions.
    #[error(transparent)]
    Extension(#[from] ExtensionError),
    /// The node may not found a cluster.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The node was declared lost.
    #[error("{0}")]
    ForceRemoved(String),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A shard that stopped during the start.
    #[error("shard {shard} did not start")]
    Shard { shard: u16 },
}
