//! Process environment of a node: configuration, log, open files, store, host facts, stop reasons.

mod configuration;
mod first_contact;
mod host;
mod serve_error;
pub mod sources;
mod stop;
mod store;
mod tls_files;
pub mod version_mark;

pub use configuration::load;
pub use first_contact::{Asking, FirstContact, members_as_toml};
pub use host::Host;
use host::present_memory;
pub use host::{LogFormat, start_logs};

pub use host::divide_open_files;
pub use host::restart;
pub use serve_error::ServeError;
pub use stop::{StopReason, Stopping};
pub use store::NodeStore;
pub use tls_files::{TlsFiles, TlsFilesError};
