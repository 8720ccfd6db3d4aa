//! The parts of a layout that clients see.

mod history;
mod view;

pub use history::{EpochRecord, MemberEvent};
pub use view::{Phase, UnknownPhase, View};
