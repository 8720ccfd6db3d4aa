//! The cluster version of a data directory: checked before the store is opened, and marked while the node runs.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use cartwheel::cluster::UnsupportedCluster;
use cartwheel::config::{Config, StorageKind, listed};
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel_actors::node::{Node, StartError};
use cartwheel_client::{Client, Tls};
use cartwheel_storage::{holds_store, mark_version, marked_version, needs_migration};
use futures::future::join_all;

/// How long a start waits for the cluster version of a peer. A peer that is down refuses the connection sooner.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Refuses the directory of a newer program, which stays untouched.
pub fn check(directory: &Path) -> Result<(), StartError> {
    let active = marked_version(directory).unwrap_or_default().max(CLUSTER_VERSIONS.min);
    Ok(UnsupportedCluster::check(active, CLUSTER_VERSIONS)?)
}

/// Refuses to migrate or create a store beside nodes that run an older cluster version, since their release could not
/// take the directory back.
pub async fn check_peers(config: &Config, tls: Option<&Tls>) -> Result<(), StartError> {
    let directory = Path::new(&config.node.data_dir);
    let may_be_old = !holds_store(directory) && config.cluster.founding_version < CLUSTER_VERSIONS.min;
    if !may_be_old && !needs_migration(directory) {
        return Ok(());
    }
    let peers = config.cluster.members.iter().filter(|member| member.id != config.node.id);
    let addresses = peers.map(|member| member.client.as_str()).chain(listed(&config.node.seed));
    let replies =
        join_all(addresses.map(|address| tokio::time::timeout(PEER_TIMEOUT, version_at(address, config, tls))));
    // An empty node of the last release reports an old version until it has reached a peer.
    match replies.await.into_iter().flatten().flatten().max() {
        Some(active) if active < CLUSTER_VERSIONS.min => Err(UnsupportedCluster::TooOld { active }.into()),
        _ => Ok(()),
    }
}

async fn version_at(address: &str, config: &Config, tls: Option<&Tls>) -> Option<u16> {
    let mut builder = Client::builder().endpoints([address]).cluster(config.cluster.id);
    if let Some(tls) = tls {
        builder = builder.tls(tls.clone());
    }
    Some(builder.build().await.ok()?.cluster().await.ok()?.version)
}

/// Writes a mark whenever a newer cluster version becomes active. For a store in memory, `u16::MAX` waits forever.
pub async fn keep(node: &Node, config: &Config) -> Infallible {
    let mut version = if config.storage.kind == StorageKind::Memory { u16::MAX } else { CLUSTER_VERSIONS.min };
    loop {
        version = node.version_after(version).await;
        if let Err(error) = mark_version(config.node.data_dir.as_ref(), version) {
            tracing::warn!(%error, version, "could not mark the data directory with the active version");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mark_of_a_newer_version_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        for version in 1..=CLUSTER_VERSIONS.max {
            assert!(check(path).is_ok());
            mark_version(path, version).unwrap();
        }
        assert!(check(path).is_ok());
        mark_version(path, CLUSTER_VERSIONS.max + 1).unwrap();
        std::assert_matches!(check(path), Err(StartError::Version(UnsupportedCluster::TooNew { .. })));
    }
}
