//! The registers of linearizable buckets (docs/internals/CONSENSUS.md).
//!
//! Each key is a CASPaxos register (Rystsov: "CASPaxos: Replicated State Machines without logs", 2018, section 2.2). One
//! promise covers all keys of a slice, as in Multi-Paxos.
//!
//! ```text
//!   once for a slice   proposer ── Prepare(round) ──► a quorum promises
//!   once for a key              ── Pull(round) ─────► a quorum returns its newest record, until the proposer has caught up
//!   each batch                  ── Accept(record) ──► a quorum syncs the record as a vote
//!   a get              any owner ─ Read ────────────► a quorum has a vote for the same ballot
//! ```
//!
//! This folder has the rules. The replica is the acceptor (`replica/acceptor.rs`), and the coordinator is the proposer
//! (`coordination/linearizable/`).

mod backup;
mod ballot;
mod batch;
mod catch_up;
mod dedup;
mod dedup_history;
mod fence;
mod intent;
mod item_outcomes;
mod item_reply;
mod lease_clock;
mod operation;
mod outbox;
mod outcome;
mod outcome_cache;
mod packed_entries;
mod port;
mod promises;
mod transaction_record;
mod transaction_steps;
mod voters;

pub use ballot::{Ballot, Round, Stage};
pub use batch::history_of;
pub use batch::{Proposal, Proposed};
pub(crate) use batch::{Register, apply, version_of};
pub(crate) use batch::{has_replies_before, without_history, without_replies};
pub use catch_up::CatchUp;
pub use dedup::DedupPolicy;
pub use dedup_history::DedupHistories;
pub use fence::{Fence, FencePurpose, Fenced};
pub use intent::UnresolvedWrite;
pub use item_reply::{EntryChanges, ItemReply};
pub use lease_clock::LeaseClock;
pub use operation::{Change, Guard, Operation, TransactionChange, parse_integer};
pub use outbox::HistoryUse;
pub use outbox::{Outbox, OutboxChange};
pub use outcome::{Applied, Outcome, Payload, Verdict};
pub use outcome_cache::OutcomeCache;
pub use port::{Port, PortRules, PortWrite, Ports, WriteTime, WriteUse};
pub use promises::{Promises, Recovery, RecoveryState};
pub use voters::Voters;
