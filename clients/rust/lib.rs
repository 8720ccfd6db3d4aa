//! Rust client of Cartwheel.
//!
//! ```no_run

#![doc = include_str!("examples/cart.rs")]
//! ```
//!
//! # Features
//!
//! - Few connections carry many requests in flight, with replies in any order. A [`Client`] is cheap to
//!   clone and meant to be shared.
//! - Plain overwrites and deletes ([`Bucket::replace`], [`Bucket::delete`]), and read-modify-write ([`Typed::update`]).
//! - Expiry ([`Put::ttl`], [`Bucket::expire`]), conditional writes ([`Put::if_absent`]), keys in order ([`Bucket::scan`]), and values that
//!   merge by themselves ([`Set`], [`Counter`]).
//! - TLS, and logins by password or certificate: [`ClientBuilder::tls`], [`ClientBuilder::login`].
//! - Every request ends before its deadline, with a reply or a typed [`Error`].
//! - After a broken connection, an overloaded node or a missing quorum, a request is retried within its
//!   deadline, on another endpoint if there is one. Retries have the same request id, so that a write is
//!   not applied twice.
//! - Endpoints that fail, time out or are overloaded are avoided, with exponential backoff. These endpoints, and
//!   endpoints much slower than the rest, get only an occasional probe, unless no better endpoint is available.
//! - Late requests are hedged, and frozen or sick nodes are avoided: [`ClientBuilder::hedging`].
//! - A client keeps its cluster for life, and an endpoint of another cluster counts as down: [`ClientBuilder::cluster`].
//! - If no node is reachable, requests wait two seconds for a node to restart. In a longer outage they fail
//!   as soon as each endpoint has failed again.
//! - [`ClientBuilder::follow_layout`] enables token-aware routing: single-key requests go straight to an owner.
//! - With [`ClientBuilder::zone`], requests go to nodes of the client's own zone.
//! - Callers with their own retries can set the request id of a write ([`Put::request_id`]).
//! - If a request succeeds after failed attempts, those attempts are logged as a `tracing` event at level debug.
//!
//! # Errors
//!
//! [`Error::kind`] returns an [`ErrorKind`], which says what to do. The client has already retried within the deadline.
//!
//! | kind | what to do |
//! |---|---|
//! | [`Retry`](ErrorKind::Retry) | send the request again later, as after backpressure or a read timeout |
//! | [`RetryElsewhere`](ErrorKind::RetryElsewhere) | send the request to another node |
//! | [`OutcomeUnknown`](ErrorKind::OutcomeUnknown) | the write may be applied: resend with the same id, or read |
//! | [`FixRequest`](ErrorKind::FixRequest) | change the request: it would fail again |
//! | [`Conflict`](ErrorKind::Conflict) | resolve the conflict with existing data, such as siblings |
//! | [`NotAllowed`](ErrorKind::NotAllowed) | do not retry: the cluster refuses this sender or command |
//!
//! [`Error::refusal`] returns the node's exact error, and [`Error::attempts`] each attempt's endpoint, cause and time.
//!
//! # Reads while all owners are down
//!
//! If only fallbacks reply and none of them has the key, a read fails with [`RequestError::NoOwnerReplied`], since the
//! key may exist on its owners. With [`Get::notfound_ok`] the read returns no values and an empty context instead, so a
//! read-modify-write can proceed. If the key exists, the new value becomes a sibling.
//!
//! # Left to the caller
//!
//! - *Siblings.* Values that no known write has replaced are returned together. Only the application can
//!   merge them: [`Typed::update`] takes the function that does.
//! - *Caching.* Every read is a request, except the reads of a [`Mirror`].
//!
//! # Compatibility
//!
//! A minor release may add fields to any struct and variants to any enum, even without `#[non_exhaustive]`. Use
//! constructors instead of struct literals, `..` in struct patterns, and a wildcard arm in each `match`.
//!
//! # Simulation
//!
//! The network and the random source are replaceable ([`ClientBuilder::connect`], [`ClientBuilder::entropy`]), and the
//! client uses tokio's clock, so the same seed gives the same run.

#![warn(missing_docs)]

mod attempt;
mod attempts;
mod batch;
mod bucket;
mod builder;
mod client;
mod connect;
mod connection;
mod connection_error;
mod counter;
mod delete;
mod directory;
mod endpoints;
mod error;
mod exchange;
mod follow;
mod get;
mod health;
mod hedging;
mod history;
#[doc(hidden)]
pub mod hook;
mod key_call;
mod list;
mod lock;
mod map;
mod mirror;
mod object;
mod options;
mod pool;
mod put;
mod query;
mod replace;
mod request_counts;
mod restamping;
mod scan;
mod set;
mod settings;
mod shared;
mod time_limit;
mod tls;
mod transaction;
mod typed;
mod url;
mod watch;
mod write_clock;

pub use attempt::{Attempt, AttemptError};
pub use batch::{DeleteBatch, DeleteItem, GetBatch, PutBatch, PutItem};
pub use bucket::Bucket;
pub use builder::ClientBuilder;
pub use client::Client;
pub use connect::{Connect, Streams, TcpConnect, connect_to_any};
pub use connection_error::{BadAnswer, ConnectionError};
pub use counter::{Counter, Increment, Incremented};
pub use delete::Delete;
pub use error::{Error, UrlError};
pub use get::Get;
pub use history::{Change, History, HistoryBatch};
pub use list::{List, Page};
pub use lock::{Acquire, Lock, LockHolder};
pub use map::{Fields, Map, MapUpdate, MapUpdated};
pub use mirror::Mirror;
pub use object::{Conflict, Context, Object, Value, Written};
pub use put::Put;
pub use query::{Query, QueryItem, QueryPage};
pub use replace::{Expire, Replace};
pub use request_counts::RequestCounts;
pub use scan::{Scan, ScanPage};
pub use set::{Add, Remove, Set};
pub use transaction::{Item, Transaction};
pub use watch::{Changes, Event, Watch};

pub use bytes::Bytes;
pub use cartwheel_wire::bucket::{Bucket as BucketPolicy, BucketDurability, RedisAtomicity, ValueType};
pub use cartwheel_wire::counters::{ConsensusCounters, LatencyCounters, RefusalCounters, RequestLatencies};
pub use cartwheel_wire::counters::{
    CoordinatorCounters, OutcomeCounters, OverloadCounters, ReplicaCounters, RequestCounters, ScrubCounters,
    SiblingCounters, TransactionCounters,
};
pub use cartwheel_wire::entropy::Entropy;
pub use cartwheel_wire::failure::PeerState;
pub use cartwheel_wire::fixed_settings::SettingConflict;
pub use cartwheel_wire::key::{BucketId, KeyHash, PartitionId};
pub use cartwheel_wire::layout::{EpochRecord, MemberEvent, Phase, View};
pub use cartwheel_wire::listing::CursorError;
pub use cartwheel_wire::map::FieldType;
pub use cartwheel_wire::membership::MemberState;
pub use cartwheel_wire::message::Message;
pub use cartwheel_wire::message::client::{
    ALL_BUCKETS, BucketSize, BucketUpdate, Condition, DatabaseEdit, EventKind, Expiry, Grant, ItemFailure, ItemResult,
    Password, Role, UserDescription, UserEdit,
};
pub use cartwheel_wire::message::client::{ChangeCause, LaggingHistory};
pub use cartwheel_wire::message::client::{
    ClockStatus, ClusterDescription, ClusterMember, ExtensionState, ExtensionStatus, MemberChange, MemberShare,
    PlanWarning, PlannedLayout, RebuildStatus, Sibling, StagedChange,
};
pub use cartwheel_wire::message::client::{
    CountersDescription, Erasure, ErrorKind, Explain, ExplainEvent, ExplainStep, HintsDescription, HintsForOwner,
    JobChange, JobDescription, JobKind, JobState, JobsDescription, Located, MemberDescription, PeerRepair, PeerStatus,
    RepairDescription, RequestError, RingDescription, ShardStatus, SliceProof, StatusDescription, TombstoneDescription,
    TombstoneWait,
};
pub use cartwheel_wire::message::frame::{Flags, FrameError};
pub use cartwheel_wire::message::hello::VersionRange;
pub use cartwheel_wire::message::{DecodeError, Kind};
pub use cartwheel_wire::node::{BadClusterId, ClusterId, NodeId, StoreId};
pub use cartwheel_wire::quorum::NoQuorumKind;
pub use cartwheel_wire::quorum::QuorumKind;
pub use cartwheel_wire::store::DiskUsage;
pub use cartwheel_wire::version::{Attributes, ConflictRule, ContextError, Dot, Origin, RequestId};
pub use futures::future::BoxFuture;
pub use futures::stream::BoxStream;
pub use tls::{Tls, TlsError};
pub use tokio_rustls::rustls;
pub use typed::{Codec, CodecError, Json, Raw};
pub use typed::{Typed, TypedObject, Updated};
