//! The coordinator as the proposer of linearizable buckets (CONSENSUS.md). The rules of a register are in `register/`.
//!
//! ```text
//!   request ─► a get at an owner: read a quorum ── equal votes ─────────────────────────────────► reply
//!                 ▼
//!              dispatch ── another owner proposes: forward ─────────────────────────────────────► reply
//!                 ▲  └──── this node: wait for its round, and for the key's batch ─► Accept ───► reply
//!                 └─────── any failure; a write that may have been applied is a repeat from then on
//! ```

mod dispatch;
mod poll;
mod polling;
mod probes;
mod proposer;
mod request;
mod state;

pub(super) use state::Linearizable;
