//! The use that clients make of each bucket: sizes, rate limits, space and hot keys.

mod counts;
mod growth;
mod hot_keys;
mod limits;
mod size_check;
mod size_survey;
mod sizes;

pub use counts::{LargeRecords, Size};
pub use growth::Shortage;
pub(crate) use growth::{Growth, Role};
pub use hot_keys::HotKeySketch;
pub use limits::RateLimiter;
pub use size_check::LiveLen;
pub use size_survey::SizeSurvey;
pub use sizes::Sizes;
