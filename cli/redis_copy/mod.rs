//! Copies between a Redis server and a bucket, by plain commands: Redis and Valkey refuse each other's `DUMP`.
//!
//! ```text
//!   import:  SCAN ─► types ─► sizes ─► by batch: values and expiries ─► concurrently: put ─► report
//!   export:  pages of keys ─► concurrently: get ─► by batch: a transaction for each key ─► report
//! ```

pub mod database;
pub mod export;
pub mod import;
pub mod login;
pub mod report;
pub mod server;
mod stored;
mod time_to_live;
