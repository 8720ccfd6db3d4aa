//! The parts of a version that clients see.

mod attributes;
mod conflict_rule;
mod context_error;
mod dot;
mod request;
mod secret_digest;
mod stamp;
pub mod write_id;

pub use attributes::Attributes;
pub use conflict_rule::ConflictRule;
pub use context_error::ContextError;
pub use dot::{Dot, Origin};
pub use request::RequestId;
pub use secret_digest::SecretDigest;
pub use stamp::{Issued, Stamp};
