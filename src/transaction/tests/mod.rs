//! The machines of transactions over real registers. The rules are those of TRANSACTIONS.md.

mod bank;
mod commits;
mod faults;
pub(crate) mod registers;
mod reservations;
mod snapshots;
mod task;
