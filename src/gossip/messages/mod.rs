//! The messages by which nodes compare member lists and clocks, and probe each other.

pub mod clock;
pub mod membership;
pub mod probe;
