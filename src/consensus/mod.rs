//! Linearizable buckets: a CASPaxos register for each key, and the history of its changes.

pub mod cdc;
pub mod messages;
pub mod register;
