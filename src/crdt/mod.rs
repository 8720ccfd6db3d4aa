//! Sets and counters, whose concurrent writes merge by themselves (REPLICATION.md, "Sets and counters").
//!
//! Both are ordinary records with siblings: replication, hints, repair and tombstone GC treat them like any other.

pub mod counter;
pub mod set;
mod shares;
