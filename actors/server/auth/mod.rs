//! Logins, permission checks and the audit log, for all client protocols (decision 77).

mod authenticator;
mod caller;
mod failed_logins;
mod throttle;
mod user_source;

pub use authenticator::{AuthStats, Authenticator};
pub use caller::Caller;
pub use user_source::UserSource;
