//! Client requests and their replies. `docs/PROTOCOL.md` describes each for other languages.

mod backup;
mod bucket;
mod cluster;
mod counters;
mod data;
mod endings;
mod error;
mod error_kind;
mod explain;
mod founding;
mod hints;
mod jobs;
mod list;
mod repair;
mod reply;
mod slices;
mod status;
mod tombstone;
mod users;

pub use backup::{BackupEnd, ExportedMetadata, ExportedUser, MetadataExport, RecordMerge, RestoreBegin, RestoreEnd};
pub use bucket::{
    BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, BucketSize, BucketSizes, BucketUpdate,
};
pub use cluster::{
    Cluster, ClusterDescription, ClusterMember, ClusterUpgrade, LayoutCancel, LayoutCommit, LayoutHistory, LayoutPlan,
    LayoutStage, MemberChange, MemberShare, PlanWarning, PlannedLayout, StagedChange,
};
pub use counters::{Counters, CountersDescription};
pub use data::{
    Condition, CountedBatch, Delete, DeleteBatch, Deleted, Expiry, Get, GetBatch, Got, Operation, Outcomes, Part, Put,
    PutBatch, PutDone, QuorumOptions, Sibling, Store,
};
pub use error::RequestError;
pub use error_kind::ErrorKind;
pub use explain::{Explain, ExplainEvent, ExplainStep};
pub use founding::{Founding, FoundingDescription};
pub use hints::{Hints, HintsDescription, HintsForOwner};
pub use jobs::{JobChange, JobDescription, JobKind, JobState, Jobs, JobsChange, JobsDescription};
pub use list::{List, Listed, Scan, Scanned};
pub use repair::{PeerRepair, Repair, RepairDescription, RepairNow, SliceProof};
pub use reply::ClientReply;
pub use slices::{SliceLeaves, SlicePage, SliceRead, SliceSums, SliceWrite, SliceWritten};
pub use status::{
    ClockStatus, ExtensionState, ExtensionStatus, Locate, Located, MemberDescription, MemberStatus, PeerStatus,
    RebuildStatus, Ring, RingDescription, ShardStatus, Status, StatusDescription, Survey, TlsStatus,
};
pub use tombstone::{Tombstone, TombstoneDescription, TombstoneWait};
pub use users::{
    ALL_BUCKETS, Grant, Login, Password, PasswordHash, Role, UserChange, UserDescription, UserEdit, UserList,
};
