//! The members of a cluster with a stable layout, each with a connection of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::key::PartitionId;
use cartwheel::message::client::StatusDescription;
use cartwheel::message::client::{ExportedMetadata, MetadataExport, RingDescription, SliceLeaves};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Phase;
use cartwheel::store::SliceId;
use cartwheel_client::Client;
use cartwheel_client::ClientBuilder;
use futures::future::{join_all, try_join_all};
use tokio::time::timeout;

use crate::BackupError;

/// The least timeout of a request. A node may have to sync a table of several megabytes behind a compaction.
const BULK_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for a member's status, so that a dead member does not delay the command.
const PATIENCE: Duration = Duration::from_secs(2);

/// The cluster of a backup or a restore.
pub struct Target<'a> {
    /// A client of any of its nodes.
    pub client: &'a Client,
    /// A builder with the endpoints, credentials and connector of `client`.
    pub builder: &'a dyn Fn() -> ClientBuilder,
    /// The timeout of the requests of `client`.
    pub timeout: Duration,
}

pub struct Nodes {
    pub cluster: String,
    pub ring: RingDescription,
    /// The nodes that have data, reply, and are not rebuilding.
    pub up: BTreeMap<NodeId, Client>,
    /// The other nodes that have data, with the reasons.
    pub down: BTreeMap<NodeId, String>,
}

impl Nodes {
    pub async fn connect(target: &Target<'_>) -> Result<Self, BackupError> {
        let client = target.client;
        let (ring, mut members) = (client.ring().await?, client.cluster().await?);
        let epoch = members.view.epoch;
        members.members.retain(|member| member.has_data && !member.is_gone());
        let connected = members.members.iter().map(|member| {
            let owner = ring.members.iter().find(|own| own.node == member.node);
            connect(target, member.node, owner.map_or(&member.client, |owner| &owner.client))
        });
        let connected = join_all(connected).await;
        let is_newer = connected.iter().flatten().any(|(_, status)| status.epoch > epoch);
        if members.view.phase != Phase::Stable || ring.epoch != epoch || is_newer {
            return Err(BackupError::LayoutChanging { epoch });
        }
        // Each ring member starts as force-removed; the loop below finds the real state of those that are not.
        let removed = ring.members.iter().map(|member| (member.node, "force-removed".to_owned()));
        let (mut up, mut down) = (BTreeMap::new(), BTreeMap::from_iter(removed));
        for (member, connected) in members.members.iter().zip(connected) {
            match connected {
                Ok((_, status)) if status.rebuild.is_some() => {
                    drop(down.insert(member.node, "its store is rebuilding".to_owned()))
                }
                Ok((client, _)) => drop(up.insert(member.node, client)),
                Err(cause) => drop(down.insert(member.node, cause)),
            }
        }
        down.retain(|node, _| !up.contains_key(node));
        Ok(Self { cluster: client.cluster_id().to_string(), ring, up, down })
    }

    pub fn partition_bits(&self) -> u8 {
        self.ring.partitions.trailing_zeros() as u8
    }

    /// Every slice that can have records of these buckets.
    pub fn slices(&self, buckets: &[Bucket]) -> Vec<SliceId> {
        let keyspaces = BTreeSet::from_iter(buckets.iter().map(Bucket::keyspace));
        let partitions = (0..=u16::MAX).take(self.ring.owners.len()).map(PartitionId);
        partitions
            .flat_map(|partition| keyspaces.iter().map(move |&keyspace| SliceId { partition, keyspace }))
            .collect()
    }

    pub fn owners(&self, slice: SliceId) -> &[NodeId] {
        self.ring.owners_of(slice.partition.0.into(), slice.keyspace)
    }

    /// The request for a slice's Merkle leaves. Other requests copy its fields to identify the slice.
    pub fn leaves(&self, slice: SliceId) -> SliceLeaves {
        let (_, n) = self.ring.preference_lists(slice.keyspace);
        SliceLeaves { partition: slice.partition.0, n, keyspace: Some(slice.keyspace) }
    }

    /// The owners of a slice that are up, in order of preference.
    pub fn owners_up(&self, slice: SliceId) -> impl Iterator<Item = (NodeId, &Client)> {
        self.owners(slice).iter().filter_map(|node| Some((*node, self.up.get(node)?)))
    }

    /// The newest metadata that a node has.
    pub async fn metadata(&self) -> Result<ExportedMetadata, BackupError> {
        let exports = self.up.values().map(|client| client.ask(&MetadataExport {}));
        let newest = try_join_all(exports).await?.into_iter().max_by_key(|own| own.revision);
        newest.ok_or_else(|| BackupError::MembersDown { down: self.down_as_text() })
    }

    pub fn down_as_text(&self) -> String {
        self.down.iter().map(|(node, cause)| format!("{node}: {cause}")).collect::<Vec<_>>().join("; ")
    }
}

async fn connect(target: &Target<'_>, node: NodeId, address: &str) -> Result<(Client, StatusDescription), String> {
    let (patience, bulk) = (target.timeout.min(PATIENCE), target.timeout.max(BULK_TIMEOUT));
    let builder = (target.builder)().endpoints([address]).connect_timeout(patience).timeout(bulk).attempt_timeout(bulk);
    let client = builder.cluster(target.client.cluster_id()).build().await.map_err(|error| error.to_string())?;
    let status = timeout(patience, client.status()).await.map_err(|_| format!("no reply within {patience:?}"))?;
    match status.map_err(|error| error.to_string())? {
        status if status.node != node => Err(format!("{} replies at its address", status.node)),
        status if !status.is_serving => Err("it is stopping".to_owned()),
        status => Ok((client, status)),
    }
}
