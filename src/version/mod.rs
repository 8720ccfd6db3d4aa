//! Versioning: the values of a key, their causal order, and the contexts of clients.
//!
//! A record is a dotted version vector set, in place of the Dynamo paper's vector clock (Preguiça, Baquero, Almeida,
//! Fonte, Gonçalves: "Brief Announcement: Efficient Causality Tracking in Distributed Storage Systems With Dotted
//! Version Vectors", PODC 2012). A record lists its dots explicitly:
//!
//! ```text
//!   history   origin A: all up to 7      origin B: all up to 3, and 5
//!   versions  (A,7) = "milk"   (B,5) = "eggs"         siblings: neither replaces the other
//! ```
//!
//! A merge keeps a version that both records hold, or that the other record has never seen. A merge drops a version
//! that one record has seen and no longer holds, since that version was replaced.
//!
//! A retried write may have several dots: the dots are aliases of one version, and a write that covers any alias
//! replaces the version. [`DedupIds`] hold the ids of replaced writes, so that a late retry can't bring a value back.

mod backup;
mod context;
pub mod crdt;
mod dedup_ids;
mod digest;
mod encoding;
mod expiry;
mod feed_dot;
mod fields;
mod first_form;
mod history;
mod merge;
mod planted;
mod record;
mod sealed_cursor;
mod successor;

pub use cartwheel_wire::version::{
    Attributes, ConflictRule, ContextError, Dot, Generation, GenerationTag, Issued, Origin, RequestId, SecretDigest,
    Stamp, write_id,
};
pub use context::{Context, ContextSecret};
pub use dedup_ids::{DedupIds, EndedWrites};
pub use digest::Digest;
pub use encoding::{RecordError, RecordHeader};
pub use feed_dot::{FeedDot, FeedTime, LogId};
pub use history::History;
pub(crate) use history::VersionVector;
pub use merge::Losses;
pub use record::{Extras, Record, Unresolved, Value, Version};
