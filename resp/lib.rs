//! The Redis port of a node (docs/REDIS.md). `src/redis/` has what each command does to a key.
//!
//! ```text
//!   connection ─► parser ─► session: login, database, transaction ─► plan: calls on keys
//!                                                                     │ one request for each key of a batch
//!   connection ◄─ output ◄─ replies in the order of the commands ◄─ database ─► Gateway
//! ```

mod batch;
mod connection;
mod database;
mod errors;
mod keyspace;
mod notifications;
mod output;
mod parser;
mod scripts;
mod server;
mod session;
mod shared;
mod table;
mod unsupported;

pub use parser::Parser;
pub use server::{ListenError, RespServer};
