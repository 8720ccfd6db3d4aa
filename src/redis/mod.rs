//! The Redis commands on one key, each a pure function of the key's value (docs/REDIS.md).
//!
//! The proposer of a register runs the commands that write. The node of the connection runs the others, on the reply to
//! a get. Replies and error texts follow Valkey 9.1, and `resp/` has the protocol.

mod arguments;
mod expiry;
mod float;
mod glob;
mod group;
mod hashes;
mod items;
mod key;
mod last_writer;
mod reply;
pub mod retries;
mod scripts;
mod sets;
mod strings;
mod table;
mod watched;

pub use arguments::{ScanOptions, integer, is, printable};
pub use glob::Glob;
pub use group::{BatchCall, Group, GroupOutcome, GroupReplies, SHARED_LEN};
pub use key::{Environment, Key, type_of};
pub use last_writer::{LastWriterRun, LastWriterWrite};
pub use reply::{Code, Failure, Reply};
pub use table::{Call, Effect, Flag, KEY_COMMANDS, KeyCommand};
pub use watched::Watched;
