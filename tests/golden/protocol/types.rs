//! The types of the page against those of the code: names, order, and what is on the wire.

use std::collections::BTreeSet;

use cartwheel::bucket::{Bucket, BucketDurability, Deletion, RedisAtomicity, ValueType};
use cartwheel::coordination::listing::CursorError;
use cartwheel::counters::{
    ConsensusCounters, CoordinatorCounters, LatencyCounters, OutcomeCounters, OverloadCounters, RefusalCounters,
    ReplicaCounters, RequestCounters, RequestLatencies, ScrubCounters, SiblingCounters, TransactionCounters,
};
use cartwheel::fixed_settings::{FixedSettings, SettingConflict};
use cartwheel::gossip::failure::{PeerState, Sickness};
use cartwheel::gossip::membership::MemberState;
use cartwheel::keyspace::{KeyspaceReplication, Replication};
use cartwheel::message::client::{
    AcceptDataLoss, BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, BucketSize, BucketSizes,
    BucketUpdate, ClockStatus, Cluster, ClusterDescription, ClusterMember, Condition, Counters, CountersDescription,
    DatabaseEdit, Delete, DeleteBatch, Deleted, Erase, Erasure, ErrorKind, Explain, ExplainEvent, ExplainStep,
    ExtensionState, ExtensionStatus, Founding, FoundingDescription, Get, GetBatch, Got, Grant, Hints, HintsDescription,
    HintsForOwner, JobChange, JobDescription, JobKind, JobState, Jobs, JobsChange, JobsDescription, KeyLogPage,
    KeyLogRead, LayoutCancel, LayoutCommit, LayoutHistory, LayoutPlan, LayoutStage, List, ListItems, Listed,
    ListedItem, ListedItems, Locate, Located, Login, MemberChange, MemberDescription, MemberShare, Outcomes,
    PeerRepair, PeerStatus, PlanWarning, PlannedLayout, Put, PutBatch, PutDone, QuorumOptions, RebuildStatus, Repair,
    RepairDescription, RepairNow, RequestError, Ring, RingDescription, Role, Scan, Scanned, ShardStatus, Sibling,
    SliceLeaves, SlicePage, SliceProof, SliceRead, SliceSums, SliceWrite, SliceWritten, StagedChange, Status,
    StatusDescription, Tombstone, TombstoneDescription, TombstoneWait, UserChange, UserDescription, UserEdit, UserList,
};
use cartwheel::message::client::{
    AccessKey, BucketQuorums, KeyspaceDescription, KeyspaceOwners, LaggingIndexes, ReplicationChange,
};
use cartwheel::message::client::{
    AskExtension, BackupEnd, BucketUsage, ExportedMetadata, ExportedUser, HotKey, HotKeys, HotKeysDescription,
    LargeKey, MemberStatus, MetadataExport, RecordMerge, RequestCosts, RestoreBegin, RestoreEnd, SlowRequest,
    SlowRequests, SlowRequestsDescription, Survey, TlsStatus,
};
use cartwheel::message::client::{
    BucketKey, GetSnapshot, GotSnapshot, ItemAction, ItemCondition, ItemFailure, ItemResult, LargeCollection,
    PlannedUpdate, Queried, QueriedItem, Query, RedisStatus, Transact, TransactItem, Transacted,
};
use cartwheel::message::client::{
    ChangeCause, ClosedHistory, HistoryClose, HistoryClosed, HistoryPage, HistoryRead, KeyChange, LaggingHistory,
};
use cartwheel::message::client::{
    ClusterUpgrade, Event, EventKind, Expiry, MapUpdate, Operation, Ping, Pong, Store, Watch, Watched, WatchedKeys,
};
use cartwheel::message::client::{HistoryLease, LeaseStep};
use cartwheel::message::client::{LoadChange, LoadItem, LoadState, LoadStep, LoadValue, LoadWrite, LoadWritten};
use cartwheel::message::hello::{Hello, PeerKind, RebuildState, VersionRange, Welcome};
use cartwheel::message::{Kind, TABLE};
use cartwheel::ring::layout::{EpochRecord, Growth, GrowthOutcome, MemberEvent, View};
use cartwheel::store::{DiskUsage, StoreAge};
use cartwheel::table::{
    Index, IndexProjection, KeyAttribute, KeySchema, KeyType, StreamEnd, StreamView, TableSchema, TableStream,
    TimeToLive,
};
use cartwheel::version::{Attributes, ConflictRule, ContextError, Dot, Issued};

use super::document::Document;
use super::schema::{Schema, Variant};
use super::serde_names::{Shape, shape_of, shape_of_variant};
use crate::examples::{self, ErrorDetail, Example, Part};

/// From here on kinds are for nodes, and the page does not describe them.
pub const FIRST_OF_NODES: Kind = Kind(64);

macro_rules! shapes {
    ($($name:ident),*) => { vec![$((stringify!($name), shape_of::<$name>())),*] };
}

/// Every struct that a client meets.
fn structs() -> Vec<(&'static str, Shape)> {
    let mut shapes = shapes![
        Attributes,
        Bucket,
        BucketCreate,
        BucketDescription,
        BucketList,
        ClockStatus,
        TlsStatus,
        Survey,
        MemberStatus,
        Cluster,
        ClusterDescription,
        ClusterMember,
        Delete,
        DeleteBatch,
        Deleted,
        DiskUsage,
        Dot,
        EpochRecord,
        Explain,
        ExplainEvent,
        ExtensionStatus,
        FixedSettings,
        Founding,
        FoundingDescription,
        Get,
        GetBatch,
        Got,
        Hello,
        Issued,
        LayoutCancel,
        LayoutCommit,
        LayoutHistory,
        LayoutPlan,
        LayoutStage,
        List,
        Listed,
        Locate,
        Located,
        MemberChange,
        MemberDescription,
        MemberShare,
        PeerRepair,
        PeerStatus,
        PlannedLayout,
        Put,
        PutBatch,
        PutDone,
        QuorumOptions,
        Repair,
        RepairDescription,
        RepairNow,
        Ring,
        RingDescription,
        ShardStatus,
        Sibling,
        SliceProof,
        Status,
        StoreAge,
        StatusDescription,
        Tombstone,
        TombstoneDescription,
        RebuildStatus,
        VersionRange,
        View,
        Welcome
    ];
    shapes.extend(counters());
    shapes.extend(others());
    shapes
}

fn others() -> Vec<(&'static str, Shape)> {
    let mut shapes = shapes![
        ListItems,
        ListedItem,
        ListedItems,
        ExportedMetadata,
        ExportedUser,
        MetadataExport,
        RecordMerge,
        RestoreBegin,
        RestoreEnd,
        BackupEnd,
        SliceLeaves,
        SlicePage,
        SliceRead,
        KeyLogRead,
        KeyLogPage,
        SliceSums,
        SliceWrite,
        SliceWritten
    ];
    shapes.extend(shapes![ClusterUpgrade, Store, MapUpdate, Grant, Login, UserChange, UserDescription, UserList]);
    shapes.extend(shapes![BucketUsage, HotKey, HotKeys, HotKeysDescription, LargeKey]);
    shapes.extend(shapes![SlowRequests, SlowRequestsDescription, SlowRequest, RequestCosts]);
    shapes.extend(shapes![BucketChange, BucketSize, BucketSizes, BucketUpdate, Scan, Scanned]);
    shapes.extend(shapes![Watch, WatchedKeys, Watched, Event]);
    shapes.extend(shapes![HistoryRead, HistoryPage, KeyChange, LaggingHistory, Deletion]);
    shapes.extend(shapes![HistoryLease, LoadChange, LoadState, LoadWrite, LoadItem, LoadValue, LoadWritten]);
    shapes.extend(shapes![HistoryClose, HistoryClosed, ClosedHistory]);
    shapes.extend(shapes![AskExtension, Growth, Ping, Pong]);
    shapes.extend(shapes![Query, Queried, QueriedItem]);
    shapes.extend(shapes![Transact, TransactItem, Transacted, ItemResult, GetSnapshot, BucketKey, GotSnapshot]);
    shapes.extend(shapes![PlannedUpdate, RedisStatus, LargeCollection]);
    shapes.extend(shapes![TableStream, StreamEnd]);
    shapes.extend(shapes![TableSchema, KeySchema, KeyAttribute, Index, TimeToLive, LaggingIndexes, AccessKey]);
    shapes.extend(shapes![BucketQuorums, KeyspaceDescription, KeyspaceOwners, KeyspaceReplication, ReplicationChange]);
    shapes.push(("Outcomes<T>", shape_of::<Outcomes<Got>>()));
    shapes
}

fn counters() -> Vec<(&'static str, Shape)> {
    shapes![
        CoordinatorCounters,
        Counters,
        CountersDescription,
        Hints,
        HintsDescription,
        HintsForOwner,
        JobDescription,
        Jobs,
        JobsChange,
        Erase,
        AcceptDataLoss,
        Erasure,
        JobsDescription,
        OutcomeCounters,
        OverloadCounters,
        ReplicaCounters,
        RequestCounters,
        ScrubCounters,
        SiblingCounters,
        LatencyCounters,
        RefusalCounters,
        ConsensusCounters,
        RequestLatencies,
        TransactionCounters
    ]
}

type VariantShape = fn(&str) -> Shape;

/// Every enum that a client meets, and what its variants hold.
fn enums() -> Vec<(&'static str, Shape, VariantShape)> {
    macro_rules! enums {
        ($($name:ident),*) => {
            vec![$((stringify!($name), shape_of::<$name>(), shape_of_variant::<$name>)),*]
        };
    }
    let mut shapes: Vec<(_, _, VariantShape)> = enums![
        BucketDurability,
        ConflictRule,
        ContextError,
        CursorError,
        ExplainStep,
        ExtensionState,
        MemberEvent,
        MemberState,
        PeerState,
        Sickness,
        PlanWarning,
        Replication,
        ErrorKind,
        SettingConflict,
        PeerKind,
        StagedChange,
        RebuildState,
        GrowthOutcome,
        TombstoneWait,
        JobChange,
        JobKind,
        JobState,
        Role,
        UserEdit,
        BucketEdit,
        DatabaseEdit,
        Condition,
        Expiry,
        EventKind,
        ChangeCause,
        LeaseStep,
        LoadStep,
        Operation,
        ItemCondition,
        ItemAction,
        ItemFailure,
        RedisAtomicity,
        KeyType,
        IndexProjection,
        StreamView,
        ValueType
    ];
    shapes.push(("RequestError", shape_of::<ErrorDetail>(), shape_of_variant::<ErrorDetail>));
    type KeyPart = cartwheel::message::client::Part;
    shapes.push(("Part", shape_of::<KeyPart>(), shape_of_variant::<KeyPart>));
    type Either = Result<Got, RequestError>;
    shapes.push(("Result<T>", shape_of::<Either>(), shape_of_variant::<Either>));
    shapes
}

#[test]
fn documented_structs_have_the_fields_of_the_code_in_order() {
    let schema = Schema::read(&Document::read());
    for (name, shape) in structs() {
        let described = schema.structs.get(name);
        let described = described.unwrap_or_else(|| panic!("{name} is not described"));
        let names = described.iter().map(|field| field.name.clone());
        assert_eq!(Shape::Fields(names.collect()), shape, "{name}");
    }
    let known: BTreeSet<&str> = structs().iter().map(|(name, _)| *name).collect();
    let described: BTreeSet<&str> = schema.structs.keys().map(String::as_str).collect();
    assert_eq!(described, known, "left: described, right: there are");
}

#[test]
fn documented_enums_have_the_variants_and_payloads_of_the_code() {
    let schema = Schema::read(&Document::read());
    for (name, shape, shape_of_variant) in enums() {
        let described = schema.enums.get(name);
        let described = described.unwrap_or_else(|| panic!("{name} is not described"));
        let names = described.iter().map(|variant| variant.name.clone());
        assert_eq!(Shape::Variants(names.collect()), shape, "{name}");
        for variant in described {
            let known = shape_of_variant(&variant.name);
            assert_eq!(payload_shape(variant), known, "{name}: {}", variant.name);
        }
    }
    let known: BTreeSet<&str> = enums().iter().map(|(name, _, _)| *name).collect();
    let described: BTreeSet<&str> = schema.enums.keys().map(String::as_str).collect();
    assert_eq!(described, known, "left: described, right: there are");
}

fn payload_shape(variant: &Variant) -> Shape {
    let Some(list) = variant.payload.strip_prefix('[') else {
        return if variant.payload.is_empty() { Shape::Nothing } else { Shape::OneValue };
    };
    let names = list.trim_end_matches(']').split(", ").filter_map(|part| Some(part.split_once(": ")?.0.to_owned()));
    Shape::Fields(names.collect())
}

/// What a client's decoder, written from the page, would be given.
#[test]
fn every_message_body_matches_the_documented_schema() {
    let mut schema = Schema::read(&Document::read());
    let examples = examples::all();
    let meets = |example: &&Example| example.kind < FIRST_OF_NODES;
    for example in examples.iter().filter(meets) {
        let mut body = &example.bytes[..];
        let value = rmpv::decode::read_value(&mut body).expect("MessagePack");
        assert!(body.is_empty(), "{}: bytes follow", example.label);
        schema.has_names = example.kind.has_named_fields();
        let of = written_type(example);
        if let Err(wrong) = schema.check(&value, &of) {
            panic!("{of}, {}: {wrong}", example.label);
        }
    }
}

/// The type of a body, as the page writes it.
fn written_type(example: &Example) -> String {
    let entry = TABLE.iter().find(|entry| entry.kind == example.kind);
    match (example.part, entry) {
        (Part::Request, Some(entry)) => entry.name.to_owned(),
        (Part::Reply, Some(entry)) => written(entry.reply),
        _ => "RequestError".to_owned(),
    }
}

/// A type of the code, as the page writes it.
pub fn written(of: &str) -> String {
    let of = of.replace(' ', "");
    match of.strip_prefix("Vec<") {
        Some(items) => format!("array of {}", written(items.trim_end_matches('>'))),
        None if of == "BucketId" => "u32".to_owned(),
        None if of == "String" => "str".to_owned(),
        None => of,
    }
}
