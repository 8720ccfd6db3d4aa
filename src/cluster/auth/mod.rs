//! Users, roles, and the check of a request against the permission column of the message table.
//!
//! Certificates and password hashes are verified by the shell, which passes the results in.

mod edit;
mod redaction;
mod request;

pub use edit::HashedChange;
pub use redaction::redact;
pub use request::{Audited, audited, bucket_of, check_not_of_nodes};

pub use crate::message::client::PasswordHash;

#[cfg(test)]
mod tests;
