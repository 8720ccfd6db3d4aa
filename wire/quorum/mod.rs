//! Consistency levels: R, W and their relatives.

mod kind;
mod spec;

pub use kind::{NoQuorumKind, QuorumKind};
pub use spec::{Quorum, majority};
