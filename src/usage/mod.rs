//! The use that clients make of each bucket: rate limits, space and hot keys.

mod growth;
mod hot_keys;
mod limits;

pub use growth::Shortage;
pub(crate) use growth::{Growth, Role};
pub use hot_keys::HotKeySketch;
pub use limits::RateLimiter;
