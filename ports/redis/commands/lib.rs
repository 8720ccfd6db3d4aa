//! The Redis commands, each a pure function of the values of its keys (docs/using/REDIS.md).
//!
//! The proposer of a register runs the commands that write one key. The node of the connection runs the others: on the
//! reply to a get, or on a snapshot whose changes it then commits as a transaction. Replies and error texts follow
//! Valkey 9.1; `ports/redis/` has the protocol, and `ports/redis/lua/` the interpreter of scripts.

mod arguments;
mod batch;
mod collection;
mod combinations;
mod commit_queues;
mod elements;
pub mod errors;
mod expiry;
mod float;
mod glob;
mod group;
pub mod group_commit;
mod hashes;
mod items;
mod key;
mod keys;
mod last_writer;
mod lists;
mod member;
mod moves;
mod neighbours;
mod order;
mod ranges;
mod reply;
pub mod retries;
mod rules;
mod score;
mod script;
mod sets;
mod several;
mod shape;
mod snapshot;
mod sorted_sets;
mod strings;
mod table;
mod watched;

pub use arguments::{ScanOptions, integer, is, printable};
pub use batch::{AtomicityRules, Batch, Placement};
pub use collection::Collection;
pub use commit_queues::{CommitQueues, QueueId, Scope};
pub use glob::Glob;
pub use group::{BatchCall, Group, GroupOutcome, GroupReplies, SHARED_LEN};
pub use key::{Environment, Key, type_of};
pub use keys::Keys;
pub use last_writer::{LastWriterRun, LastWriterWrite};
pub use member::{Admission, Committed, Ending, Member, NotCommitted};
pub use neighbours::{Neighbour, Neighbours};
pub use order::Run;
pub use reply::{Code, Failure, Reply};
pub use rules::CommandRules;
pub use score::double_text;
pub use script::{Interpreter, Script, ScriptBudget, ScriptLimit, ScriptLimits};
pub use several::{KEYS_COMMANDS, KeysCommand, run_for_script, time_reply};
pub use shape::{Calls, Shape};
pub use table::{Call, Effect, Flag, KEY_COMMANDS, KeyCommand};
pub use watched::Watched;
