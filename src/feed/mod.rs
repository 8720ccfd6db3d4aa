//! The change feed (REPLICATION.md, "Change feed").
//!
//! ```text
//!   a replica stores a record ─► an entry in the node's change log           writer.rs, log.rs, block.rs
//!   a watch ─► an excerpt of each member's log, or of its cached tail        excerpt.rs, tail.rs
//!           ─► the keys that the cursor does not cover                       page.rs, cursor.rs
//!           ─► a quorum get of each key ─► events
//!           ─► the ends of the logs, which prove the cursor and its successor  proof.rs, inheritance.rs
//! ```

pub mod block;
mod cursor;
mod excerpt;
mod inheritance;
mod log;
mod page;
mod proof;
mod retention;
mod scope;
mod tail;
mod writer;

pub use cursor::Cursor;
pub use excerpt::Excerpt;
pub use inheritance::InheritedEnds;
pub use log::{ChangeLog, SharedLog};
pub use page::{Changed, Excerpts, Page};
pub use retention::{Trim, tombstone_wait};
pub use scope::Scope;
pub use tail::Tail;
pub use writer::LogWriter;
