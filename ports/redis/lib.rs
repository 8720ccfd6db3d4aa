//! The Redis port of a node (docs/using/REDIS.md). `ports/redis/commands/` has what each command does to a key.
//!
//! ```text
//!   connection ─► parser ─► session: login, database, transaction ─► plan: calls on keys
//!                                                                     │ one request for each key of a batch
//!   connection ◄─ output ◄─ replies in the order of the commands ◄─ database ─► Gateway
//! ```
//!
//! Commands on several keys, and scripts that touch several, run as a transaction instead: `atomic.rs`.
//!
//! Terms:
//!
//! - The *words* of a command are its name and its arguments.
//! - A *call* is the part of a command that concerns one key: `MGET a b` has two calls.
//! - A *batch* is the commands that run together: those that have arrived in a pipeline, or those of a transaction.
//! - A *database* is a bucket that has a Redis database number.
//! - A client's *share* is the part of the node's memory that the client may hold. Its *account* tracks the use.

mod atomic;
mod clients;
mod connection;
mod database;
mod describe;
mod keyspace;
mod large_collections;
mod leader;
mod lua_runner;
mod notifications;
mod output;
mod parser;
mod script_cache;
mod script_keys;
mod script_store;
mod script_worker;
mod server;
mod session;
mod shared;
mod stats;
mod table;
mod unsupported;

pub use lua_runner::{command_rules, lua_interpreter};
pub use parser::Parser;
pub use script_worker::ScriptWorker;
pub use server::{ListenError, RespServer};
