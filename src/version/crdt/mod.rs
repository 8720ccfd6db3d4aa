//! Sets, counters and maps, whose concurrent writes merge by themselves (REPLICATION.md, "Sets, counters and maps").
//!
//! All are ordinary records with siblings: replication, hints, repair and tombstone GC treat them like any other.

pub mod counter;
pub mod map;
pub mod set;
mod shares;
