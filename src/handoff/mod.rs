//! The hints that a node keeps for others (REPLICATION.md, section 7): how many there are, how many more it
//! takes, and how fast they are delivered.
//!
//! ```text
//!   stored hints ─► HintSurvey ─► HintCounts ─► HintRoom ─► replicas: a hint, or the mark of its slice
//!                                    └─► HintLedger ◄─ deliveries
//! ```
//!
//! The replicas write the hints, and `coordination/handoff.rs` delivers one record.

mod copy_pace;
mod counts;
mod ledger;
mod pace;
mod rate;
mod room;
mod survey;

pub use copy_pace::{CopyPace, CopyStep};
pub use counts::{HintCounts, OwnerHints};
pub use ledger::HintLedger;
pub use pace::{Delivered, DeliveryPace, Foreground};
pub use rate::DeliveryRate;
pub use room::{HintBounds, HintRoom};
pub use survey::HintSurvey;
