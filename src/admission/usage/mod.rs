//! The use that clients make of a node and its buckets: memory, sizes, rate limits, space, hot and large keys, and slow requests.

mod client_memory;
mod counts;
mod fair_queue;
mod growth;
mod hot_keys;
mod largest_keys;
mod limits;
mod pieces;
mod quantum;
mod size_check;
mod size_survey;
mod sizes;
mod slow_log;

pub use client_memory::{Holder, MemoryLedger};
pub use counts::{LargeRecords, Size};
pub use fair_queue::{FairQueue, Flow, is_too_late_to_start};
pub use growth::OutOfSpace;
pub(crate) use growth::{Growth, Role};
pub use hot_keys::HotKeySketch;
pub use largest_keys::LargestKeys;
pub use limits::RateLimiter;
pub use pieces::{ExpectedLen, Piece, Pieces};
pub use quantum::Quantum;
pub use size_check::LiveLen;
pub use size_survey::{SizeSurvey, SizesRead};
pub use sizes::Sizes;
pub use slow_log::{Identities, SlowLog};
