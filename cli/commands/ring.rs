//! `cartwheel ring [BUCKET KEY]`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{Located, RingDescription};
use cartwheel::node::NodeId;
use clap::Args;
use serde::Serialize;

use crate::bucket_view::BucketView;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};

/// Show the ring: the members and their partitions, or the owners of a key
#[derive(Debug, Args)]
pub struct Ring {
    /// Bucket of the key
    #[arg(requires = "key")]
    bucket: Option<String>,
    /// Key, which need not exist; in a table the key attributes, as for `get`, or only the partition key
    key: Option<OsString>,
}

/// Partition and owners of a key; the hash is in hex, since it is too large for JSON numbers.
#[derive(Serialize)]
struct Place {
    hash: String,
    partition: u16,
    owners: Vec<Owner>,
}

#[derive(Serialize)]
struct Owner {
    node: NodeId,
    client: String,
    bridge: String,
}

impl Ring {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        match (self.bucket, self.key) {
            (Some(bucket), Some(key)) => {
                let place = connection::block_on(locate(target, &bucket, key))?;
                Ok(output::show(format, &place, place_as_text)?)
            }
            _ => {
                let (ring, buckets) = connection::block_on(async {
                    let client = target.connect().await?;
                    Ok((client.ring().await?, client.buckets().await?))
                })?;
                let keyspaces = BTreeSet::from_iter(buckets.iter().map(|bucket| bucket.keyspace()));
                Ok(output::show(format, &ring, |ring| ring_as_text(ring, &keyspaces))?)
            }
        }
    }
}

async fn locate(target: &Target, bucket: &str, key: OsString) -> Result<Place, Failure> {
    let client = target.connect().await?;
    let view = BucketView::fetch(&client, bucket).await?;
    // All items of a partition key have the same owners.
    let key = view.key(&key).or_else(|error| match view.partition_key(&key) {
        Ok(partition) => Ok([&partition[..], b"/"].concat().into()),
        Err(_) => Err(error),
    })?;
    let located = client.bucket(bucket).locate(key).await?;
    Ok(located.into())
}

impl From<Located> for Place {
    fn from(located: Located) -> Self {
        let owners = located.owners.into_iter().map(|member| Owner {
            node: member.node,
            client: member.client,
            bridge: member.bridge,
        });
        Self { hash: format!("{:016x}", located.hash), partition: located.partition, owners: owners.collect() }
    }
}

fn place_as_text(place: &Place) -> String {
    let mut table = output::table(&["owner", "node", "clients", "nodes"]);
    for (index, owner) in place.owners.iter().enumerate() {
        table.add_row([(index + 1).to_string(), owner.node.to_string(), owner.client.clone(), owner.bridge.clone()]);
    }
    format!("hash {}, partition {}\n{table}", place.hash, place.partition)
}

fn ring_as_text(ring: &RingDescription, keyspaces: &BTreeSet<Keyspace>) -> String {
    let mut owners = vec![Vec::new(); ring.owners.len()];
    for (partition, owners) in owners.iter_mut().enumerate() {
        for owner in keyspaces.iter().flat_map(|keyspace| ring.owners_of(partition, *keyspace)) {
            if !owners.contains(owner) {
                owners.push(*owner);
            }
        }
    }
    let shares = Shares::of(&owners);
    let mut table = output::table(&["node", "clients", "nodes", "partitions", "first owner of"]);
    for member in &ring.members {
        table.add_row([
            member.node.to_string(),
            member.client.clone(),
            member.bridge.clone(),
            shares.owned(member.node).to_string(),
            shares.first(member.node).to_string(),
        ]);
    }
    format!("epoch {}, {} partitions\n{table}", ring.epoch, ring.partitions)
}

/// Per node: the number of partitions that it owns, and the number for which it is the first owner.
struct Shares {
    owned: BTreeMap<NodeId, usize>,
    first: BTreeMap<NodeId, usize>,
}

impl Shares {
    /// `owners` lists, for each partition, its owners in all keyspaces together.
    fn of(owners: &[Vec<NodeId>]) -> Self {
        let mut shares = Self { owned: BTreeMap::new(), first: BTreeMap::new() };
        for list in owners {
            for node in list {
                *shares.owned.entry(*node).or_default() += 1;
            }
            if let Some(node) = list.first() {
                *shares.first.entry(*node).or_default() += 1;
            }
        }
        shares
    }

    fn owned(&self, node: NodeId) -> usize {
        self.owned.get(&node).copied().unwrap_or_default()
    }

    fn first(&self, node: NodeId) -> usize {
        self.first.get(&node).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_count_each_partition_for_each_of_its_owners() {
        let [a, b, c] = [1, 2, 3].map(NodeId);
        let shares = Shares::of(&[vec![a, b], vec![b, a], vec![a, c]]);
        assert_eq!([a, b, c].map(|node| shares.owned(node)), [3, 2, 1]);
        assert_eq!([a, b, c].map(|node| shares.first(node)), [2, 1, 0]);
    }
}
