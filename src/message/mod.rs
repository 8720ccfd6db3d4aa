//! Messages: one struct for each request, one for each reply, one line each in the table.
//!
//! The table also has the sender of each message, its path through a node, and whether it writes. A
//! message names its reply type and its kind. The kind's number is on the wire, so it never changes and
//! is never reused. Messages of clients can gain optional fields (decision 76); any other change of fields needs a new
//! protocol version.

pub mod client;
pub mod clock;
mod codec;
mod extensible;
pub mod frame;
pub mod hello;
pub mod layout;
pub mod membership;
pub mod replica;
mod table;
pub mod tree;

use client::{
    BucketCreate, BucketDescription, BucketList, Cluster, ClusterDescription, Counters,
    CountersDescription, Delete, DeleteBatch, Deleted, Founding, FoundingDescription, Get,
    GetBatch, Got, Hints, HintsDescription, LayoutCancel, LayoutCommit, LayoutHistory, LayoutPlan,
    LayoutStage, List, Listed, Locate, Located, Outcomes, PlannedLayout, Put, PutBatch, PutDone,
    Repair, RepairDescription, Ring, RingDescription, Status, StatusDescription, Tombstone,
    TombstoneDescription,
};
use clock::{ClockQuery, ClockReading};
use hello::{Hello, Welcome};
use layout::{
    CancelVote, LayoutAccept, LayoutPrepare, LayoutPropose, LayoutPull, LayoutPush, LayoutRemove,
    Readiness, ReadinessQuery,
};
use membership::{MembersPull, MembersPulled, MembersPush};
use replica::{
    Forward, Forwarded, HintPull, HintsPulled, ReplicaGet, ReplicaGot, ReplicaList, ReplicaListed,
    ReplicaPut, ReplicaStored,
};
use serde::{Serialize, de::DeserializeOwned};
use tree::{
    RecordsPull, RecordsPulled, SliceClocksQuery, SliceClocksRead, TreeChildren, TreeChildrenRead,
    TreeRoots, TreeRootsRead,
};

use self::client::{Jobs, JobsChange, JobsDescription, MemberChange, RepairNow};
use crate::layout::paxos::{Ballot, Promise, Refused};
use crate::layout::{Epoch, EpochRecord, LayoutState};

pub use codec::{DecodeError, decode, encode, encode_as};
pub use table::{Access, Kind, Path, Sender, TABLE, TableEntry};

/// A request to the local node or a remote one.
pub trait Message: Serialize + DeserializeOwned {
    /// Its number in the table.
    const KIND: Kind;
    /// Its reply.
    type Reply: Serialize + DeserializeOwned;
}

macro_rules! messages {
    ($($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $access:ident;)*) => {
        $(impl Message for $message {
            const KIND: Kind = Kind($number);
            type Reply = $reply;
        })*
    };
}

table::with_messages!(messages);

#[cfg(test)]
mod tests {
    use super::client::RequestError;

    #[test]
    fn a_kind_is_shown_as_in_the_source() {
        let shown = |kind| RequestError::UnknownKind { kind }.to_string();
        assert_eq!(shown(16), "unsupported request kind Get (16)");
        assert_eq!(shown(999), "unsupported request kind 999");
        assert_eq!(shown(0x8001), "unsupported request kind 0x8001");
    }
}
