//! The extensions of one node, which are checked together and started one after the other.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::extension::{KindError, Kinds, NameError, check_names};
use cartwheel::config::{Config, ConfigError};
use futures::future::join_all;
use tokio::sync::Semaphore;

use super::builder::{Extension, Prepared};
use super::handle::{Environment, NodeHandle};
use super::runtime_state::RuntimeState;
use super::state::Inspection;
use super::store::ExtensionStore;
use crate::bridge::Router;
use crate::runtime::Shards;

/// How long a starting node waits for the extensions' actors. A blocking extension must not keep the node from serving.
const START_TIMEOUT: Duration = Duration::from_secs(2);

/// The extensions of a node, each with its settings.
pub struct Registered {
    kinds: Arc<Kinds>,
    extensions: Vec<Box<dyn Prepared>>,
}

impl Registered {
    /// Checks names, kinds and settings.
    pub fn check(extensions: &[Extension], config: &Config) -> Result<Self, ExtensionError> {
        let names = || extensions.iter().map(|extension| extension.name);
        check_names(names())?;
        config.check_extensions(names())?;
        let answered = extensions.iter().flat_map(|known| known.answered.clone());
        let asked = extensions.iter().flat_map(|known| known.asked.clone());
        let kinds = Kinds::check(answered, asked)?;
        let extensions = extensions.iter().map(|extension| extension.prepared(config)).collect::<Result<_, _>>()?;
        let kinds = Arc::new(kinds);
        Ok(Self { kinds, extensions })
    }

    /// The allowed senders of each message.
    pub fn kinds(&self) -> Arc<Kinds> {
        Arc::clone(&self.kinds)
    }

    pub fn routes(&self, shards: &Arc<dyn Shards>, router: &mut Router) {
        for extension in &self.extensions {
            extension.routes(shards, router);
        }
    }

    /// Reads the states of the extensions for the status of the node.
    pub fn inspections(&self, shards: &Arc<dyn Shards>) -> Vec<Inspection> {
        self.extensions.iter().map(|extension| extension.inspection(shards)).collect()
    }

    /// Starts the actors in order, and waits for their start until a timeout.
    pub async fn start(self, environment: &Environment, node: impl Fn(ExtensionStore) -> NodeHandle) {
        // All extensions share one permit for range reads, so only one range is read at a time, as for listings.
        let reads = Arc::new(Semaphore::new(1));
        let extensions = self.extensions.into_iter().enumerate();
        let started = extensions.map(|(index, extension)| {
            let store = ExtensionStore::open(extension.name(), index, &environment.store, &reads);
            extension.start(node(store), environment)
        });
        let started: Vec<_> = started.collect();
        // Until an extension has started, its requests are refused.
        let _ = tokio::time::timeout(START_TIMEOUT, join_all(started)).await;
    }
}

impl Extension {
    fn prepared(&self, config: &Config) -> Result<Box<dyn Prepared>, ConfigError> {
        let settings = config.extensions.get(self.name);
        let state = RuntimeState::new(config.node.id, self.name);
        let prepared = (self.prepare)(state, settings.cloned().unwrap_or_default());
        prepared.map_err(|cause| ConfigError::Extension { key: format!("[extensions.{}]", self.name), cause })
    }
}

/// Checks whether a node can start with these extensions and this configuration.
pub fn check(extensions: &[Extension], config: &Config) -> Result<(), ExtensionError> {
    Registered::check(extensions, config).map(drop)
}

/// An invalid set of extensions.
#[derive(Debug, thiserror::Error)]
pub enum ExtensionError {
    /// An invalid or duplicate name.
    #[error(transparent)]
    Name(#[from] NameError),
    /// A message kind is out of range, is used twice, or has no handler.
    #[error(transparent)]
    Kind(#[from] KindError),
    /// The configuration has settings for an unknown extension, or an extension's settings are invalid.
    #[error(transparent)]
    Settings(#[from] ConfigError),
}
