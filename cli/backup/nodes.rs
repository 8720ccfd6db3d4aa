//! The members of a cluster with a stable layout, each with a connection of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::key::PartitionId;
use cartwheel::layout::Phase;
use cartwheel::message::client::{ExportedMetadata, MetadataExport, RingDescription};
use cartwheel::node::NodeId;
use cartwheel::store::SliceId;
use cartwheel_client::Client;
use futures::future::{join_all, try_join_all};

use super::BackupError;
use crate::arguments::Target;
use crate::failure::Failure;
use crate::survey::{self, Surveyed};

/// The least timeout of a request. A node may have to sync a table of several megabytes behind a compaction.
const BULK_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Nodes {
    pub cluster: String,
    pub ring: RingDescription,
    /// The nodes that have data, reply, and are not rebuilding.
    pub up: BTreeMap<NodeId, Client>,
    /// The other nodes that have data, with the reasons.
    pub down: BTreeMap<NodeId, String>,
}

impl Nodes {
    pub async fn connect(target: &Target) -> Result<Self, Failure> {
        let client = target.connect().await?;
        let (ring, mut members) = (client.ring().await?, client.cluster().await?);
        let (cluster, epoch) = (client.status().await?.cluster, members.view.epoch);
        members.members.retain(|member| member.has_data);
        let surveyed = survey::ask(target, &members, &ring, None).await;
        let is_newer = |own: &Surveyed| {
            own.status
                .as_ref()
                .is_ok_and(|own| own.cluster == cluster && own.epoch > epoch)
        };
        if members.view.phase != Phase::Stable
            || ring.epoch != epoch
            || surveyed.iter().any(is_newer)
        {
            return Err(BackupError::LayoutChanging { epoch }.into());
        }
        let clients = join_all(surveyed.iter().map(|own| connect(target, own, &cluster))).await;
        let removed = ring
            .members
            .iter()
            .map(|member| (member.node, "force-removed".to_owned()));
        let (mut up, mut down) = (BTreeMap::new(), BTreeMap::from_iter(removed));
        for (own, client) in surveyed.iter().zip(clients) {
            match client {
                Ok(client) => drop(up.insert(own.member.node, client)),
                Err(cause) => drop(down.insert(own.member.node, cause)),
            }
        }
        down.retain(|node, _| !up.contains_key(node));
        Ok(Self {
            cluster,
            ring,
            up,
            down,
        })
    }

    pub fn partition_bits(&self) -> u8 {
        self.ring.partitions.trailing_zeros() as u8
    }

    /// Every slice that can have records of these buckets.
    pub fn slices(&self, buckets: &[Bucket]) -> Vec<SliceId> {
        let ns: BTreeSet<u8> = buckets.iter().map(|bucket| bucket.n).collect();
        let partitions = (0..=u16::MAX).take(self.ring.owners.len()).map(PartitionId);
        let slices =
            partitions.flat_map(|partition| ns.iter().map(move |&n| SliceId { partition, n }));
        slices.collect()
    }

    pub fn owners(&self, slice: SliceId) -> &[NodeId] {
        let list = self.ring.owners.get(usize::from(slice.partition.0));
        list.map_or(&[], |list| &list[..list.len().min(slice.n.into())])
    }

    /// The owners of a slice that are up, in order of preference.
    pub fn owners_up(&self, slice: SliceId) -> impl Iterator<Item = (NodeId, &Client)> {
        self.owners(slice)
            .iter()
            .filter_map(|node| Some((*node, self.up.get(node)?)))
    }

    /// The newest metadata that a node has.
    pub async fn metadata(&self) -> Result<ExportedMetadata, Failure> {
        let exports = self
            .up
            .values()
            .map(|client| client.ask(&MetadataExport {}));
        let newest = try_join_all(exports)
            .await?
            .into_iter()
            .max_by_key(|own| own.revision);
        Ok(newest.ok_or_else(|| BackupError::MembersDown {
            down: self.down_as_text(),
        })?)
    }

    pub fn down_as_text(&self) -> String {
        let down = self
            .down
            .iter()
            .map(|(node, cause)| format!("{node}: {cause}"));
        down.collect::<Vec<_>>().join("; ")
    }
}

async fn connect(target: &Target, surveyed: &Surveyed, cluster: &str) -> Result<Client, String> {
    match surveyed.status.as_ref()? {
        status if status.cluster != cluster => {
            return Err("another cluster replies at its address".to_owned());
        }
        status if status.rebuild.is_some() => return Err("its store is rebuilding".to_owned()),
        _ => {}
    }
    let timeout = target.timeout().max(BULK_TIMEOUT);
    let builder = target.builder(&[]).map_err(|error| error.to_string())?;
    let builder = builder
        .endpoints([&surveyed.member.client])
        .timeout(timeout)
        .attempt_timeout(timeout);
    builder.build().await.map_err(|error| error.to_string())
}
