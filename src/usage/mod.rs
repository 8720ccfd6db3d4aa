//! The use that clients make of each bucket: rate limits, quotas and hot keys.

mod hot_keys;
mod limits;

pub use hot_keys::HotKeySketch;
pub use limits::{RateLimiter, check_quota};
