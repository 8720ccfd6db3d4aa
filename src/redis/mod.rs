//! The Redis commands on one key, each a pure function of the key's value (docs/REDIS.md).
//!
//! The proposer of a register runs the commands that write. The node of the connection runs the others, on the reply to
//! a get. Replies and error texts follow Valkey 9.1, and `resp/` has the protocol.

mod arguments;
mod expiry;
mod float;
mod glob;
mod hashes;
mod items;
mod key;
mod reply;
mod scripts;
mod sets;
mod strings;
mod table;

pub use arguments::{ScanOptions, integer, is, printable};
pub use glob::Glob;
pub use key::{Environment, Key, type_of};
pub use reply::{Failure, Reply};
pub use table::{Call, Effect, KEY_COMMANDS, KeyCommand};
