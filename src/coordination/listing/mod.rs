//! Listing the keys of a bucket.
//!
//! A listing walks the partitions in order, several at once, and asks r owners of each for the next keys. A key is
//! listed if any of the r owners has a live value. A listing never omits an existing key, but may include a key whose delete has
//! not reached every owner. If an owner does not reply in time, the listing asks another owner.
//!
//! ```text
//!   Listing ── Ask(owner, ReplicaList) ──►  Range of the owner's store
//!           ◄── ReplicaListed ────────────  OwnerScan of the range
//! ```

mod cursor;
mod index_walk;
mod leaves;
mod owner_scan;
mod quorum;
mod scan;
mod walk;

pub use cartwheel_wire::listing::CursorError;
pub use cursor::position_of;
pub use index_walk::IndexWalk;
pub(crate) use index_walk::after_prefix;
pub use owner_scan::OwnerScan;
pub(crate) use quorum::ListingQuorum;
pub use scan::ScanPage;
pub use walk::{Listing, ListingStep, NotListed};

pub use cursor::{cursor_at, hash_after};
pub use leaves::runs_of;
