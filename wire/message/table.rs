//! Message table: number, reply, sender, path through a node, and access of each message.
//!
//! One macro holds the rows of the table. This file turns the rows into data, and `mod.rs` binds the rows to the
//! message types, so that message modules can use kinds without depending on each other.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Passes the rows of the table to another macro. The core crate uses this for the messages between nodes.
#[doc(hidden)]
#[macro_export]
macro_rules! with_messages {
    ($then:ident) => {
        $then! {
            clients {
                1 Hello => Welcome: Anyone Handshake Read;
                16 Get => Got: Client Hot Read;
                17 Put => PutDone: Client Hot Write;
                18 Delete => Deleted: Client Hot Write;
                19 List => Listed: Client Cold Read;
                20 GetBatch => Outcomes<Got>: Client Batch Read;
                21 PutBatch => Outcomes<PutDone>: Client Batch Write;
                22 DeleteBatch => Outcomes<Deleted>: Client Batch Write;
                32 BucketCreate => BucketDescription: Client Cold Write;
                33 BucketList => Vec<BucketDescription>: Client Cold Read;
                34 Status => StatusDescription: Client Cold Read;
                35 Ring => RingDescription: Client Cold Read;
                36 Locate => Located: Client Cold Read;
                37 Hints => HintsDescription: Client Cold Read;
                38 Counters => CountersDescription: Client Cold Read;
                39 Repair => RepairDescription: Client Cold Read;
                40 Cluster => ClusterDescription: Client Cold Read;
                41 LayoutPlan => PlannedLayout: Client Cold Read;
                42 LayoutCommit => PlannedLayout: Client Cold Write;
                43 LayoutStage => ClusterDescription: Client Cold Write;
                44 LayoutHistory => Vec<EpochRecord>: Client Cold Read;
                45 Jobs => JobsDescription: Client Cold Read;
                46 Tombstone => TombstoneDescription: Client Cold Read;
                47 Founding => FoundingDescription: Client Cold Read;
                48 LayoutCancel => ClusterDescription: Client Cold Write;
                49 RepairNow => RepairDescription: Client Cold Write;
                50 MemberChange => ClusterDescription: Client Cold Write;
                51 JobsChange => JobsDescription: Client Cold Write;
            }
            nodes {
                64 ReplicaPut => ReplicaStored: Node Hot Write;
                65 ReplicaGet => ReplicaGot: Node Hot Read;
                66 Forward => Forwarded: Node Hot Write;
                67 ReplicaList => ReplicaListed: Node Cold Read;
                68 HintPull => HintsPulled: Node Cold Write;
                69 TreeRoots => TreeRootsRead: Node Cold Read;
                70 TreeChildren => TreeChildrenRead: Node Cold Read;
                71 RecordsPull => RecordsPulled: Node Cold Read;
                72 SliceClocksQuery => SliceClocksRead: Node Cold Read;
                83 ClockQuery => ClockReading: Node Cold Read;
                84 MembersPull => MembersPulled: Node Cold Read;
                85 MembersPush => (): Node Cold Write;
                86 LayoutPull => LayoutState: Node Cold Read;
                87 LayoutPrepare => Result<Promise<Epoch>, Refused>: Node Cold Write;
                88 LayoutAccept => Result<Ballot, Refused>: Node Cold Write;
                89 LayoutPropose => Epoch: Node Cold Write;
                90 LayoutPush => (): Node Cold Write;
                91 LayoutRemove => ClusterDescription: Node Cold Write;
                92 CancelVote => Option<LayoutState>: Node Cold Write;
                93 ReadinessQuery => Readiness: Node Cold Read;
            }
        }
    };
}

macro_rules! entries {
    ($($group:ident { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $access:ident;)* })*) => {
        /// Every message of this version, by its number.
        pub const TABLE: &[TableEntry] = &[$($(TableEntry {
            kind: Kind($number),
            name: stringify!($message),
            reply: stringify!($reply),
            sender: Sender::$sender,
            path: Path::$path,
            access: Access::$access,
        },)*)*];
    };
}

with_messages!(entries);

/// The row index of each kind, precomputed because every frame needs a lookup. An unknown kind has an index past the
/// end of the table.
const ROWS: [u8; 256] = {
    let mut rows = [u8::MAX; 256];
    let mut row = 0;
    while row < TABLE.len() {
        rows[TABLE[row].kind.0 as usize] = row as u8;
        row += 1;
    }
    rows
};

/// The number of a message in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Kind(pub u16);

impl Kind {
    /// This kind and all higher kinds belong to extensions.
    pub const FIRST_OF_EXTENSIONS: Self = Self(0x8000);

    /// The kind's row; `None` if the kind is unknown or belongs to an extension.
    pub fn entry(self) -> Option<&'static TableEntry> {
        let row = *ROWS.get(usize::from(self.0))?;
        TABLE.get(usize::from(row))
    }

    /// Whether the kind's structs are encoded as maps with field names, as handshake and admin messages are.
    pub fn has_named_fields(self) -> bool {
        matches!(self.0, 1 | 32..64)
    }

    /// Whether the kind belongs to an extension.
    pub fn is_of_extensions(self) -> bool {
        self >= Self::FIRST_OF_EXTENSIONS
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entry() {
            Some(entry) => write!(out, "{} ({})", entry.name, self.0),
            // Print the kind in hex, as the extension's source code writes it.
            None if self.is_of_extensions() => write!(out, "{:#06x}", self.0),
            None => write!(out, "{}", self.0),
        }
    }
}

/// Sender of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// Clients and nodes.
    Anyone,
    /// Clients.
    Client,
    /// Nodes.
    Node,
}

/// Path of a message through the receiving node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Path {
    /// The message opens a connection.
    Handshake,
    /// The message is dispatched to the shard of its key, together with the other messages of a burst.
    Hot,
    /// Each item of the message is dispatched to the shard of its key.
    Batch,
    /// The message is passed to one node-wide handler.
    Cold,
}

/// Whether a message is a query or a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The message changes nothing.
    Read,
    /// The message may change records or the cluster: the outcome is unknown until a reply arrives.
    Write,
}

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct TableEntry {
    /// Number on the wire.
    pub kind: Kind,
    /// Name of the request's struct.
    pub name: &'static str,
    /// Name of the reply's struct.
    pub reply: &'static str,
    pub sender: Sender,
    /// Path through the receiving node.
    pub path: Path,
    /// Effect on records.
    pub access: Access,
}

#[cfg(test)]
mod tests {
    use super::{Kind, TABLE};

    #[test]
    fn each_kind_has_its_own_row_and_others_have_none() {
        assert!(TABLE.is_sorted_by_key(|entry| entry.kind));
        for entry in TABLE {
            assert_eq!(entry.kind.entry().map(|found| found.kind), Some(entry.kind));
        }
        assert!(
            [0, 15, 255, 256, 0x8000]
                .iter()
                .all(|kind| Kind(*kind).entry().is_none())
        );
    }
}
