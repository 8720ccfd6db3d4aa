//! The machines of transactions over real registers. The rules are those of TRANSACTIONS.md.

mod bank;
mod commits;
mod faults;
mod key_locks;
pub(crate) mod registers;
mod snapshots;
mod task;
