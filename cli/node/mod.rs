//! Process environment of a node: configuration, log, open files, store, host facts, stop reasons.

mod configuration;
mod first_contact;
mod host;
mod logs;
mod memory;
mod open_files;
mod restart;
mod serve_error;
mod stop;
mod store;
mod tls_files;

pub use configuration::load;
pub use first_contact::{Asking, FirstContact, members_as_toml};
pub use host::Host;
pub use logs::{LogFormat, start_logs};
use memory::present_memory;

pub use open_files::divide_open_files;
pub use restart::restart;
pub use serve_error::ServeError;
pub use stop::{StopReason, Stopping};
pub use store::NodeStore;
pub use tls_files::{TlsFiles, TlsFilesError};
