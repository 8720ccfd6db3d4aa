//! The messages of proposers, acceptors and transactions.

pub mod register;
pub mod transaction;
