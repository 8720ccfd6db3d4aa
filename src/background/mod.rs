//! The scheduler and the throttle of all background jobs (the Dynamo paper, 6.5).

mod concurrency;
mod job;
mod rate;
mod scheduler;
mod settings;
mod throttle;

pub use concurrency::RemoteLoad;
pub use concurrency::{Delivered, DeliveryPace, Foreground};
pub use job::JobProgress;
pub use rate::DeliveryRate;
pub use scheduler::{Grant, Paused, Scheduler};
pub use settings::{JobSetting, JobSettings};
pub use throttle::{CopyPace, StepReport};
