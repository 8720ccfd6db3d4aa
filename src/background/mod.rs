//! The scheduler and the throttle of all background jobs (the Dynamo paper, 6.5).

mod concurrency;
mod delay_factor;
mod job;
mod rate;
mod scheduler;
mod settings;
mod throttle;

pub use concurrency::RemoteLoad;
pub use concurrency::{ClientLoad, ConcurrencyLimit, Delivered};
pub use delay_factor::delay_factor;
pub use job::JobProgress;
pub use rate::Rate;
pub use scheduler::{Grant, Paused, Scheduler};
pub use settings::{JobSetting, JobSettings};
pub use throttle::{StepReport, Throttle};
