//! Admission of connections: handshake validation, connection limits, and the choice of a connection to
//! close for a new client.

mod connections;
pub mod extension;
mod file_budget;
mod handshake;
pub mod usage;
mod wrong_port;

pub use connections::ClientAddress;
pub use connections::{Activity, Admitted, Connection, ConnectionId, ConnectionLimits, Connections};
pub use connections::{Notices, Summary};
pub use file_budget::{FileBudget, FileNeeds, TooFewFiles};
pub use handshake::{Admission, admission};
pub use handshake::{HandshakeCheck, ListenerKind, is_shut_out, read_hello};
pub use wrong_port::Protocol;
