//! Listing the keys of a bucket.
//!
//! A listing walks the partitions in order, several at once, and asks r owners of each for the next keys
//! (docs/internals/REPLICATION.md, "Listings"). If an owner does not reply in time, the listing asks another owner.
//!
//! ```text
//!   Listing ── ReplicaList ──► the first owner: its keys, perhaps with their records, and the sums of their leaves
//!           ── ReplicaList ──► further owners: the keys of the leaves whose sums differ
//! ```

mod cursor;
mod disputes;
mod index_walk;
mod leaves;
mod merge;
mod owner_scan;
mod page;
mod quorum;
mod range_quorum;
mod scan;
mod walk;

pub use cartwheel_wire::listing::CursorError;
pub use cursor::position_of;
pub use disputes::{Dispute, Disputes, Presence, settle};
pub use index_walk::IndexWalk;
pub(crate) use index_walk::after_prefix;
pub use owner_scan::OwnerScan;
pub use page::ListedPage;
pub(crate) use quorum::ListingQuorum;
pub use scan::ScanPage;
pub use walk::{Listing, ListingStep, NotListed};

pub use cursor::{cursor_after, cursor_at, hash_after};
pub use leaves::runs_of;
