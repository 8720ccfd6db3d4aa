//! Listing the keys of a bucket.
//!
//! A listing walks the partitions in order and requests the next keys from r owners of each. A key is
//! listed if any of them has a live value: a key whose delete has not reached every owner may still be
//! listed, an existing one is never omitted. An owner that does not reply in time is replaced by
//! another.
//!
//! ```text
//!   Listing ── Ask(owner, ReplicaList) ──►  Range of the owner's store
//!           ◄── ReplicaListed ────────────  Excerpt of the range
//! ```

mod cursor;
mod excerpt;
mod owners;
mod walk;

pub use cartwheel_wire::listing::CursorError;
pub use cursor::position_of;
pub use excerpt::Excerpt;
pub use walk::{Listing, ListingStep, NotListed};
