//! The change feed, by which a client watches the keys of a bucket (REPLICATION.md, "Change feed").
//!
//! ```text
//!   a replica stores a record ─► an entry in the node's change log           writer.rs, log.rs, block.rs
//!   a watch ─► a log page from each member, or from its cached tail          log_page.rs, tail.rs, tail_cache.rs
//!           ─► the keys that the cursor does not cover                       page.rs, merge.rs, cursor.rs
//!           ─► a quorum get of each key ─► events                            states.rs
//!           ─► the ends of the logs, which rule out a rollback               proof.rs, inheritance.rs
//! ```
//!
//! Terms:
//!
//! - A *change log* lists the keys that one store has changed, without their values. Each start of the node
//!   begins a new log.
//! - A *feed dot* identifies a change by the log and position of its *original entry*. The dot is replicated with the
//!   record, so the entries of the other owners refer to the original.
//! - A *page* is one reply to a watch. It has an *event* for each changed key, with the key's current *state*.
//! - A *cursor* holds the position that a watch has reached in each log.
//! - The *initial scan* reports all existing keys, unless the client asks only for new changes.
//! - The *verified time* is the time on which the clocks of a majority agree. Zero stands for an unknown time.
//!
//! The dots of writes can't serve as a cursor: an expiry or a merge mints none, and their origins would take kilobytes.
//! Nor can one entry for each key replace the log: a cursor could pass the old position of a moved entry without an
//! event, while the new entry is lost with its node.

pub mod block;
mod cursor;
mod inheritance;
mod log;
mod log_page;
mod merge;
pub mod messages;
mod page;
mod proof;
mod retention;
mod scope;
mod states;
mod tail;
mod tail_cache;
mod writer;

pub use cursor::{Cursor, Skip};
pub use inheritance::InheritedEnds;
pub use log::{ChangeLog, SharedLog};
pub use log_page::LogPage;
pub use page::{Changed, Excerpts, Page};
pub use retention::{Trim, tombstone_wait};
pub use scope::Scope;
pub use states::{PageStates, StateOutcome, state_of_reply};
pub use tail_cache::{TailCache, Waiter};
pub use writer::LogWriter;
