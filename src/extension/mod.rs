//! Extensions: checks and limits for actors of other crates.
//!
//! An extension has a name and kinds of messages, and may observe accepted records. All registrations are checked
//! before the node starts. A node refuses to start if a message has no handler, or has two handlers.

mod feed;
mod kinds;
mod quota;

pub use feed::{Accepted, Feed, Notice};
pub use kinds::{Declaration, KindError, Kinds, Reach};
pub use kinds::{EXTENSION_NAME_LEN_MAX, NameError, check_names};
pub use quota::Quota;
