//! Consistency levels: r, w, pr, pw and dw.

mod kind;
mod spec;

pub use kind::{NoQuorumKind, QuorumKind};
pub use spec::{Quorum, majority};
