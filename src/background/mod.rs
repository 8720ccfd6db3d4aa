//! The scheduler and the throttle of all background jobs (the Dynamo paper, 6.5).

mod concurrency;
mod rate;
mod throttle;

pub use concurrency::{Delivered, DeliveryPace, Foreground};
pub use rate::DeliveryRate;
pub use throttle::{CopyPace, CopyStep};
