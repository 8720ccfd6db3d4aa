//! Extensions: checks and limits for actors of other crates.
//!
//! An extension has a name and kinds of messages, and may consume a change feed. All registrations are checked
//! before the node starts. A node refuses to start if a message has no handler, or has two handlers.

mod json;
mod kinds;
mod quota;

pub use kinds::{Declaration, KindError, Kinds, Reach};
pub use kinds::{EXTENSION_NAME_LEN_MAX, NameError, check_names};
pub use quota::Quota;
