//! Change data capture: the history of a linearizable bucket (docs/internals/HISTORY.md).
//!
//! ```text
//!   a write ─► a change in its register's outbox                  register/outbox.rs
//!           ─► a page of the change feed ─► the next segment      drainer.rs, segment.rs
//!           ─► a page for a reader                                reader.rs
//! ```

mod clock_falls;
mod clock_steps;
mod drainer;
mod reader;
mod segment;
#[cfg(test)]
mod tests;

pub use clock_falls::{ClockFalls, SavedTime};
pub use clock_steps::{CLOCK_STEPS_KEY, ClockSteps, retention_time};
pub use drainer::{Drainer, Lag};
pub use reader::{HistoryCursor, Reader};
pub use segment::{Beginning, CONTROL_KEY, Control, FIRST_SEGMENT, Search, Segment, segment_key};
