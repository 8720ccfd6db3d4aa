//! The scheduler and the throttle of all background jobs (the Dynamo paper, 6.5).

mod compaction;
mod concurrency;
mod expiry_scan;
mod job;
mod rate;
mod removal_scan;
mod scheduler;
mod throttle;

pub use compaction::{Compaction, CompactionPhase};
pub use concurrency::RemoteLoad;
pub use concurrency::{ClientLoad, ConcurrencyLimit, Delivered};
pub use expiry_scan::{ExpiryEntries, ExpiryScan};
pub use job::JobProgress;
pub use rate::Rate;
pub use removal_scan::{Confirmed, RemovalScan};
pub use scheduler::{Grant, Paused, Scheduler};
pub use throttle::delay_factor;
pub use throttle::{StepReport, Throttle};
