//! Client requests and their replies. `docs/reference/CLIENT_MESSAGES.md` describes each for other languages.

mod backup;
mod bucket;
mod cluster;
mod data;
mod endings;
mod error;
mod error_kind;
mod explain;
mod extension;
mod history;
mod item_failure;
mod jobs;
mod list;
mod load;
mod query;
mod repair;
mod slow;
mod status;
mod transaction;
mod usage;
mod users;
mod watch;

pub use backup::{BackupEnd, ExportedMetadata, ExportedUser, MetadataExport, RecordMerge, RestoreBegin, RestoreEnd};
pub use backup::{KeyLogPage, KeyLogRead, SliceLeaves, SlicePage, SliceRead, SliceSums, SliceWrite, SliceWritten};
pub use bucket::{
    BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, BucketSize, BucketSizes, BucketUpdate,
    DatabaseEdit,
};
pub use cluster::{
    AcceptDataLoss, BucketQuorums, Founding, FoundingDescription, KeyspaceDescription, ReplicationChange,
};
pub use cluster::{
    Cluster, ClusterDescription, ClusterMember, ClusterUpgrade, LayoutCancel, LayoutCommit, LayoutHistory, LayoutPlan,
    LayoutStage, MemberChange, MemberShare, PlanWarning, PlannedLayout, StagedChange,
};
pub use data::ClientReply;
pub use data::{
    Condition, CountedBatch, Delete, DeleteBatch, Deleted, Expiry, Get, GetBatch, Got, MapUpdate, Operation, Outcomes,
    Part, Put, PutBatch, PutDone, QuorumOptions, Sibling, Store,
};
pub use error::RequestError;
pub use error_kind::ErrorKind;
pub use explain::{Explain, ExplainEvent, ExplainStep};
pub use extension::AskExtension;
pub use history::{
    ChangeCause, ClosedHistory, HistoryClose, HistoryClosed, HistoryPage, HistoryRead, KeyChange, LaggingHistory,
};
pub use history::{HistoryLease, LeaseStep};
pub use item_failure::ItemFailure;
pub use jobs::{Erase, Erasure, JobChange, JobDescription, JobKind, JobState, Jobs, JobsChange, JobsDescription};
pub use list::{List, ListItems, Listed, ListedItem, ListedItems, Scan, Scanned};
pub use load::{LoadChange, LoadItem, LoadState, LoadStep, LoadValue, LoadWrite, LoadWritten};
pub use query::{Queried, QueriedItem, Query};
pub use repair::{PeerRepair, Repair, RepairDescription, RepairNow, SliceProof};
pub use repair::{Tombstone, TombstoneDescription, TombstoneWait};
pub use slow::{RequestCosts, SlowRequest, SlowRequests, SlowRequestsDescription};
pub use status::{
    ClockStatus, ExtensionState, ExtensionStatus, LaggingIndexes, LargeCollection, Locate, Located, MemberDescription,
    MemberStatus, PeerStatus, RebuildStatus, RedisStatus, Ring, RingDescription, ShardStatus, Status,
    StatusDescription, Survey, TlsStatus,
};
pub use status::{Counters, CountersDescription, KeyspaceOwners, Ping, Pong};
pub use status::{Hints, HintsDescription, HintsForOwner};
pub use transaction::{
    BucketKey, GetSnapshot, GotSnapshot, ItemAction, ItemCondition, ItemResult, PlannedUpdate, Transact, TransactItem,
    Transacted,
};
pub use usage::{BucketUsage, HotKey, HotKeys, HotKeysDescription, LargeKey};
pub use users::{
    ALL_BUCKETS, AccessKey, Grant, Login, Password, PasswordHash, Role, UserChange, UserDescription, UserEdit, UserList,
};
pub use watch::{Event, EventKind, Watch, Watched, WatchedKeys};
