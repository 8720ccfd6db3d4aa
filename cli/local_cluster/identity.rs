//! Identity of a local cluster, the same at every start: id, secret, number of nodes, first port and founding version.

use std::io;
use std::path::{Path, PathBuf};

use cartwheel::config::founding_version_as_toml;
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::node::ClusterId;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

use crate::files;

const FILE: &str = "cluster.toml";

/// Identity of a cluster, created at its first start.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    #[serde(deserialize_with = "cluster_id")]
    pub id: ClusterId,
    pub secret: String,
    pub nodes: u8,
    /// The port that the cluster was created with. `--port` can override this port for one start.
    pub port: u16,
    /// `cluster.founding_version`; `None` if release 1.0 has created the cluster.
    pub founding_version: Option<u16>,
}

fn cluster_id<'de, D: Deserializer<'de>>(input: D) -> Result<ClusterId, D::Error> {
    let digits = String::deserialize(input)?;
    let id = u128::from_str_radix(&digits, 16);
    id.map(ClusterId).map_err(D::Error::custom)
}

#[derive(Debug, thiserror::Error)]
pub enum ClusterFileError {
    #[error("{} holds a cluster of {found} nodes, not {wanted}; the number is fixed at creation: use --nodes {found}, \
             or another --data", .path.display())]
    OtherSize { path: PathBuf, found: u8, wanted: u8 },
    #[error("{} is in use by a running `cartwheel dev`, process {process_id}", .data.display())]
    InUse { data: PathBuf, process_id: String },
    #[error("{node} is running without `cartwheel dev`, on {}", .data.display())]
    NodeRuns { node: String, data: PathBuf },
    #[error("no `cartwheel dev` runs on {}: start it first", .data.display())]
    NotRunning { data: PathBuf },
    #[error("{} holds {text:?}, expected ids like 1,2,4: fix or delete it", .path.display())]
    Roster { path: PathBuf, text: String },
    #[error("node {node} does not run here; the nodes are {running}")]
    NoNode { node: u8, running: String },
    #[error("node {node} would be the last possible one, or needs ports over 65535")]
    NoRoom { node: u8 },
    #[error("{} is damaged: {cause}", .path.display())]
    Damaged { path: PathBuf, cause: toml::de::Error },
    #[error("can't use {}: {cause}", .path.display())]
    Io { path: PathBuf, cause: io::Error },
}

impl ClusterFileError {
    pub fn advice(&self) -> Option<&'static str> {
        match self {
            Self::InUse { .. } | Self::NodeRuns { .. } => Some("Stop it, or choose another directory with --data."),
            _ => None,
        }
    }
}

impl Identity {
    /// Reads the identity of a data directory, or stores `new` if the directory has no identity.
    pub fn of(data: &Path, new: Self) -> Result<Self, ClusterFileError> {
        let (path, wanted) = (data.join(FILE), new.nodes);
        let identity = match Self::kept(data)? {
            Some(kept) => kept,
            None => new.store(data, &path)?,
        };
        let found = identity.nodes;
        if found == wanted { Ok(identity) } else { Err(ClusterFileError::OtherSize { path, found, wanted }) }
    }

    /// Reads the identity of a data directory, if it has one.
    pub fn kept(data: &Path) -> Result<Option<Self>, ClusterFileError> {
        let path = data.join(FILE);
        match std::fs::read_to_string(&path) {
            Ok(text) => match toml::from_str(&text) {
                Ok(kept) => Ok(Some(kept)),
                Err(cause) => Err(ClusterFileError::Damaged { path, cause }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(cause) => Err(ClusterFileError::Io { path, cause }),
        }
    }

    fn store(self, data: &Path, path: &Path) -> Result<Self, ClusterFileError> {
        let stored = std::fs::create_dir_all(data).and_then(|()| files::replace(path, &self.to_toml()));
        stored.map_err(|cause| ClusterFileError::Io { path: path.to_owned(), cause })?;
        Ok(self)
    }

    /// A new identity, not stored yet.
    pub fn random(nodes: u8, port: u16) -> Self {
        Self {
            id: ClusterId(rand::random()),
            secret: format!("{:032x}", rand::random::<u128>()),
            nodes,
            port,
            founding_version: Some(CLUSTER_VERSIONS.max),
        }
    }

    fn to_toml(&self) -> String {
        let Self { id, secret, nodes, port, founding_version } = self;
        let version = founding_version_as_toml(*founding_version);
        format!(
            "# Created by `cartwheel dev`. The data next to this file can't be read without it.\n\
             id = \"{id}\"\nsecret = \"{secret}\"\nnodes = {nodes}\nport = {port}\n{version}"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn an_identity_is_created_once_and_stored() {
        let data = tempfile::tempdir().unwrap();
        let place = data.path().join("new");
        assert!(Identity::kept(&place).unwrap().is_none());
        let made = Identity::of(&place, Identity::random(3, 7400)).unwrap();
        let kept = Identity::of(&place, Identity::random(3, 7500)).unwrap();
        assert!(made == kept);
        assert_eq!(kept.port, 7400);
        let mode = std::fs::metadata(place.join(FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn another_number_of_nodes_is_refused() {
        let data = tempfile::tempdir().unwrap();
        Identity::of(data.path(), Identity::random(3, 7400)).unwrap();
        let refusal = Identity::of(data.path(), Identity::random(5, 7400));
        let refusal = refusal.err().unwrap().to_string();
        assert!(refusal.contains("holds a cluster of 3 nodes, not 5"), "{refusal}");
    }

    #[test]
    fn a_damaged_identity_is_never_replaced() {
        let data = tempfile::tempdir().unwrap();
        let path = data.path().join(FILE);
        for damaged in ["id = 7", "id = 'seven'\nsecret = ''\nnodes = 3"] {
            std::fs::write(&path, damaged).unwrap();
            assert!(matches!(
                Identity::of(data.path(), Identity::random(3, 7400)),
                Err(ClusterFileError::Damaged { .. })
            ));
            assert_eq!(std::fs::read_to_string(&path).unwrap(), damaged);
        }
    }
}
