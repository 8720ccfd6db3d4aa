//! The active cluster version. As in TigerBeetle, the cluster switches versions only once every node has
//! the new program, so a node can be rolled back until then.
//!
//! A node never activates a version by itself: with an empty disk, it can't tell a new cluster from an old one.

use std::collections::BTreeMap;

use crate::key::BucketId;
use crate::message::client::RequestError;
use crate::message::hello::VERSION_OF_2_0;
use crate::message::hello::{CLUSTER_VERSIONS, VersionRange};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::Epoch;
use crate::time::WallTime;

/// A cluster version in which a program can't be a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedCluster {
    #[error(
        "cluster version {active} is active, and this program speaks versions {spoken}: start a program that speaks version {active}"
    )]
    TooNew { active: u16, spoken: VersionRange },
    #[error(
        "cluster version {active} is active, and this program joins no running cluster below version {}: stop all nodes before you start it on any, or first upgrade the cluster one release at a time, each with `cartwheel cluster upgrade`",
        CLUSTER_VERSIONS.min
    )]
    TooOld { active: u16 },
}

impl UnsupportedCluster {
    /// Checks the active version of a cluster against the versions that a program speaks (COMPATIBILITY.md).
    pub fn check(active: u16, spoken: VersionRange) -> Result<(), Self> {
        if active < CLUSTER_VERSIONS.min {
            return Err(Self::TooOld { active });
        }
        if active > spoken.max {
            return Err(Self::TooNew { active, spoken: VersionRange { min: CLUSTER_VERSIONS.min, ..spoken } });
        }
        Ok(())
    }
}

impl Ring {
    /// The newest protocol version whose features may be used.
    pub fn active_version(&self) -> u16 {
        self.layout().state().epoch.metadata.version
    }

    /// Refuses a feature of the protocol version `required` until that version is active.
    pub fn require_version(&self, required: u16, feature: &str) -> Result<(), RequestError> {
        let active = self.active_version();
        if required > active {
            return Err(RequestError::VersionInactive { feature: feature.to_owned(), required, active });
        }
        Ok(())
    }

    /// The layout that activates `newest`, this node's newest version; `None` if that version is active. `spoken` has the
    /// protocol version of the link to each other node, or `None` if that link is down.
    pub fn with_version(
        &self,
        newest: u16,
        spoken: &BTreeMap<NodeId, Option<u16>>,
        now: WallTime,
    ) -> Result<Option<Epoch>, RequestError> {
        if newest <= self.active_version() {
            return Ok(None);
        }
        let obstacle = |(node, version): (&NodeId, &Option<u16>)| match version {
            None => Some(format!("{node} is down")),
            Some(version) => (*version < newest).then(|| format!("{node} speaks only version {version}")),
        };
        let obstacles: Vec<String> = spoken.iter().filter_map(obstacle).collect();
        if !obstacles.is_empty() {
            let cause = format!("version {newest} needs all nodes up and upgraded, but {}", obstacles.join(", "));
            return Err(RequestError::LayoutRefused { cause });
        }
        let mut tables = Vec::new();
        for bucket in self.buckets() {
            if bucket.table.is_some() && !self.scans_in_stored_order(bucket.id) && newest >= VERSION_OF_2_0 {
                tables.push(bucket.id);
            }
        }
        Ok(Some(self.layout().state().epoch.revised(|metadata| {
            if metadata.version < VERSION_OF_2_0 && newest >= VERSION_OF_2_0 {
                metadata.shards_from_ms = now.0;
            }
            metadata.version = newest;
            metadata.tables_scanned_by_key.extend(tables);
        })))
    }

    /// Whether the Scans of a table are listings with values. The order of a table never changes.
    pub fn scans_in_stored_order(&self, table: BucketId) -> bool {
        self.active_version() >= VERSION_OF_2_0
            && !self.layout().state().epoch.metadata.tables_scanned_by_key.contains(&table)
    }
}
