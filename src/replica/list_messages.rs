//! The read of one owner for a listing (REPLICATION.md, "Listings").

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::LeafSum;
use crate::consensus::register::Stage;
use crate::key::BucketId;
use crate::message::client::RequestError;
use crate::ring::layout::View;

/// Merkle leaves of one slice with their sums, in ascending order.
pub type LeafSums = Vec<(u16, LeafSum)>;

/// Reads the keys of a bucket in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaList {
    pub bucket: BucketId,
    pub partition: u16,
    /// The stored key after which to start; empty to start at the beginning of the partition.
    pub after: Bytes,
    pub limit: u32,
    /// Needs cluster version 4. Without terms, each owner reads its keys alone.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub terms: Option<ListTerms>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListTerms {
    /// The stage whose quorums the sender counts, in a linearizable bucket.
    pub stage: Stage,
    /// The stored key before which the range ends; empty for the end of the partition.
    pub until: Bytes,
    pub content: ListContent,
    pub role: ListRole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListContent {
    Keys,
    Values,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListRole {
    /// The owner sends the sums of the leaves that it has read, and the records if values are wanted.
    First,
    /// The owner reads only the leaves that lack these sums of the first owner, and sends no records.
    Confirms(LeafSums),
}

/// Keys of one partition on one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaListed {
    pub view: View,
    /// Each stored key, with true if the key has a live value.
    pub keys: Vec<(Bytes, bool)>,
    /// The stored key up to which this reply is complete; empty if the reply reaches the end of the range.
    pub through: Bytes,
    /// If values are wanted, the [state](super::query_messages::QueryEntry::state) of each key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub states: Vec<Option<u64>>,
    /// If values are wanted of the first owner, the record of each key; of the others, only the tombstones of registers.
    /// Any other record is empty, as is a very large one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub records: Vec<Bytes>,
    /// The sums of the first owner; or those of them that a confirming owner has too, and whose keys it leaves out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub sums: LeafSums,
    /// If the values of registers are wanted, the slice clock before the read.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub clock: Option<SliceClock>,
}

/// Reads the keys of a bucket in several partitions, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaLists {
    pub lists: Vec<ReplicaList>,
}

/// The outcomes of a prefix of the requested lists, never empty. The replica stops once it has read enough for one
/// page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaListsRead {
    pub outcomes: Vec<Result<ReplicaListed, RequestError>>,
}

impl ReplicaList {
    pub fn wants_values(&self) -> bool {
        self.terms.as_ref().is_some_and(|terms| terms.content == ListContent::Values)
    }

    pub fn is_to_first(&self) -> bool {
        self.terms.as_ref().is_some_and(|terms| terms.role == ListRole::First)
    }
}
