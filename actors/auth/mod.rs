//! Logins, permission checks and the audit log, for all client protocols.

mod authenticator;
mod caller;
mod throttle;

pub use authenticator::UserSource;
pub use authenticator::{AuthStats, Authenticator};
pub use caller::Caller;
