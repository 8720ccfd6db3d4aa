//! Message table: number, reply, sender, path through a node, encoding, access and permission of each message. The row
//! of a message that the last release lacks ends with its cluster version.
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
                1 Hello => Welcome: Anyone Handshake Map Read Open;
                5 HistoryLease => Vec<BucketId>: Client Cold Map Write OfItems 4;
                6 LoadChange => LoadState: Client Cold Map Write Write 4;
                7 LoadWrite => LoadWritten: Client Cold Array Write Write 4;
                8 ListItems => ListedItems: Client Cold Array Read Read 4;
                9 AcceptDataLoss => ClusterDescription: Client Cold Map Write Admin 4;
                10 HistoryClose => HistoryClosed: Client Cold Map Read OfItems;
                11 HistoryRead => HistoryPage: Client Cold Array Read Read;
                12 AskExtension => String: Client Cold Map Write OfExtension;
                13 KeyLogRead => KeyLogPage: Anyone Cold Map Read Backup;
                14 Erase => Erasure: Client Cold Map Write Admin;
                15 SlowRequests => SlowRequestsDescription: Anyone Cold Map Read Monitor;
                16 Get => Got: Client Hot Array Read Read;
                17 Put => PutDone: Client Hot Array Write Write;
                18 Delete => Deleted: Client Hot Array Write Write;
                19 List => Listed: Client Cold Array Read Read;
                20 GetBatch => Outcomes<Got>: Client Batch Array Read Read;
                21 PutBatch => Outcomes<PutDone>: Client Batch Array Write Write;
                22 DeleteBatch => Outcomes<Deleted>: Client Batch Array Write Write;
                23 Scan => Scanned: Client Cold Array Read Read;
                24 Watch => Watched: Client Cold Array Read Read;
                25 HotKeys => HotKeysDescription: Client Cold Map Read Read;
                26 Ping => Pong: Client Cold Map Read Monitor;
                27 Query => Queried: Client Cold Array Read Read;
                28 Transact => Transacted: Client Cold Array Write OfItems;
                29 GetSnapshot => GotSnapshot: Client Cold Array Read OfItems;
                30 ClusterUpgrade => ClusterDescription: Client Cold Map Write Admin;
                31 Survey => Vec<MemberStatus>: Client Cold Map Read Monitor;
                32 BucketCreate => BucketDescription: Client Cold Map Write Admin;
                33 BucketList => Vec<BucketDescription>: Client Cold Map Read Monitor;
                34 Status => StatusDescription: Anyone Cold Map Read Monitor;
                35 Ring => RingDescription: Client Cold Map Read Monitor;
                36 Locate => Located: Client Cold Map Read Read;
                37 Hints => HintsDescription: Anyone Cold Map Read Monitor;
                38 Counters => CountersDescription: Anyone Cold Map Read Monitor;
                39 Repair => RepairDescription: Anyone Cold Map Read Monitor;
                40 Cluster => ClusterDescription: Client Cold Map Read Monitor;
                41 LayoutPlan => PlannedLayout: Client Cold Map Read Admin;
                42 LayoutCommit => PlannedLayout: Client Cold Map Write Admin;
                43 LayoutStage => ClusterDescription: Client Cold Map Write Admin;
                44 LayoutHistory => Vec<EpochRecord>: Client Cold Map Read Monitor;
                45 Jobs => JobsDescription: Anyone Cold Map Read Monitor;
                46 Tombstone => TombstoneDescription: Client Cold Map Read Read;
                47 Founding => FoundingDescription: Client Cold Map Read Join;
                48 LayoutCancel => ClusterDescription: Client Cold Map Write Admin;
                49 RepairNow => RepairDescription: Anyone Cold Map Write Backup;
                50 MemberChange => ClusterDescription: Client Cold Map Write Admin;
                51 JobsChange => JobsDescription: Client Cold Map Write Admin;
                52 UserList => Vec<UserDescription>: Client Cold Map Read Admin;
                53 UserChange => Vec<UserDescription>: Client Cold Map Write Admin;
                54 SliceRead => SlicePage: Anyone Cold Map Read Backup;
                55 SliceLeaves => SliceSums: Client Cold Map Read Backup;
                56 SliceWrite => SliceWritten: Client Cold Map Write Admin;
                57 MetadataExport => ExportedMetadata: Client Cold Map Read Backup;
                58 RestoreBegin => (): Client Cold Map Write Admin;
                59 RestoreEnd => (): Client Cold Map Write Admin;
                60 RecordMerge => (): Client Cold Map Write Admin;
                61 BackupEnd => (): Client Cold Map Write Backup;
                62 BucketChange => Vec<BucketDescription>: Client Cold Map Write Admin;
                63 BucketSizes => Vec<BucketSize>: Client Cold Map Read Monitor;
            }
            nodes {
                64 ReplicaPut => ReplicaStored: Node Hot Array Write Peer;
                65 ReplicaGet => ReplicaGot: Node Hot Array Read Peer;
                66 Forward => Forwarded: Node Hot Array Write Peer;
                67 ReplicaList => ReplicaListed: Node Cold Map Read Peer;
                68 HintPull => HintsPulled: Node Cold Map Write Peer;
                69 TreeRoots => TreeRootsRead: Node Cold Map Read Peer;
                70 TreeChildren => TreeChildrenRead: Node Cold Map Read Peer;
                71 RecordsPull => RecordsPulled: Node Cold Map Read Peer;
                72 SliceClocksQuery => SliceClocksRead: Node Cold Map Read Peer;
                73 ReplicaScan => ReplicaScanned: Node Cold Map Read Peer;
                74 AcceptorBatch => AcceptorReplies: Node Hot Array Write Peer;
                75 PromisesRaise => PromisesRaised: Node Cold Map Write Peer;
                76 ChangesRead => Changes: Node Cold Map Read Peer;
                77 SizesQuery => SizesRead: Node Cold Map Read Peer;
                78 Probe => Probe: Node Cold Map Read Peer;
                79 ReplicaLists => ReplicaListsRead: Node Cold Map Read Peer;
                80 HintsWaiting => (): Node Cold Map Read Peer;
                81 RelayedRecords => Vec<Bytes>: Node Cold Map Read Peer;
                82 SizesShared => Vec<(BucketId, BucketSize)>: Node Cold Map Read Peer;
                83 ClockQuery => ClockReading: Node Cold Map Read Peer;
                84 MembersPull => MembersPulled: Node Cold Map Read Peer;
                85 MembersPush => (): Node Cold Map Write Peer;
                86 LayoutPull => LayoutState: Node Cold Map Read Peer;
                87 LayoutPrepare => Result<Promise<Epoch>, Refused>: Node Cold Map Write Peer;
                88 LayoutAccept => Result<Ballot, Refused>: Node Cold Map Write Peer;
                89 LayoutPropose => Epoch: Node Cold Map Write Peer;
                90 LayoutPush => (): Node Cold Map Write Peer;
                91 LayoutRemove => ClusterDescription: Node Cold Map Write Peer;
                92 CancelVote => Option<LayoutState>: Node Cold Map Write Peer;
                93 ReadinessQuery => Readiness: Node Cold Map Read Peer;
                94 MembersCheck => bool: Node Cold Map Read Peer;
                95 LayoutSince => LayoutNews: Node Cold Map Read Peer;
                96 LayoutAcceptDelta => Option<Result<Ballot, Refused>>: Node Cold Map Write Peer;
                97 LayoutPushDelta => bool: Node Cold Map Write Peer;
                98 ReplicaQuery => ReplicaQueried: Node Cold Array Read Peer;
                99 AttemptProbe => bool: Node Cold Map Read Peer;
                100 DedupHistoryPull => Option<DedupHistoryPage>: Node Cold Map Read Peer;
                101 OutcomePull => Option<EvictedOutcome>: Node Cold Map Read Peer;
                102 KeysPull => KeysPulled: Node Cold Map Read Peer;
                103 TombstonesConfirm => (): Node Cold Map Read Peer;
                104 SlicesLost => (): Node Cold Map Write Peer 4;
                105 BucketSurvey => BucketSurveyed: Node Cold Map Read Peer 4;
                106 LoadRecords => (): Node Cold Array Write Peer 4;
            }
        }
    };
}

macro_rules! entries {
    ($($group:ident { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $encoding:ident $access:ident $permission:ident $($since:literal)?;)* })*) => {
        /// Every message of this version, by its number.
        pub const TABLE: &[TableEntry] = &[$($(TableEntry {
            kind: Kind($number),
            name: stringify!($message),
            reply: stringify!($reply),
            sender: Sender::$sender,
            path: Path::$path,
            encoding: Encoding::$encoding,
            access: Access::$access,
            permission: Permission::$permission,
            since: [$($since,)? 0][0],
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
    /// The kind of what is no message: a chunk, an error that ends a connection, or a stored value.
    pub const NONE: Self = Self(0);

    /// This kind and all higher kinds belong to extensions.
    pub const FIRST_OF_EXTENSIONS: Self = Self(0x8000);

    /// The kind's row; `None` if the kind is unknown or belongs to an extension.
    pub const fn entry(self) -> Option<&'static TableEntry> {
        let kind = self.0 as usize;
        let row = if kind < ROWS.len() { ROWS[kind] as usize } else { TABLE.len() };
        if row < TABLE.len() { Some(&TABLE[row]) } else { None }
    }

    /// Whether the kind's structs are encoded as maps with field names.
    pub const fn has_named_fields(self) -> bool {
        matches!(self.entry(), Some(TableEntry { encoding: Encoding::Map, .. }))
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

/// Encoding of the structs of a request and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Fields by position, where names would make up most of a message.
    Array,
    /// Fields by name.
    Map,
}

/// Whether a message is a query or a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The message changes nothing.
    Read,
    /// The message may change records or the cluster: the outcome is unknown until a reply arrives.
    Write,
}

/// Who may send a message in a cluster with TLS, by any protocol. Without TLS, every client may send every message.
///
/// A role is needed on the bucket that the message names, or on all buckets if the message names none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// The message logs its sender in.
    Open,
    /// Any user, even one without a role, and any node.
    Monitor,
    Read,
    Write,
    /// Each item of the message needs a role on its own bucket: `write` if it changes its key, and otherwise `read`.
    OfItems,
    /// The message needs the role that an extension names for the request in the message.
    OfExtension,
    Backup,
    Admin,
    /// A node that joins, or an admin.
    Join,
    /// A node, over the bridge.
    Peer,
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
    pub encoding: Encoding,
    /// Effect on records.
    pub access: Access,
    pub permission: Permission,
    /// The cluster version until whose activation a node refuses the message; zero if every spoken version has it.
    pub since: u16,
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
        assert!([0, 255, 256, 0x8000].iter().all(|kind| Kind(*kind).entry().is_none()));
    }
}
