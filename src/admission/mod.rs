//! Admission of connections: handshake validation, connection limits, and the choice of a connection to
//! close for a new client.

mod address;
mod connections;
mod duplicate_node;
mod file_budget;
mod handshake;
mod notices;

pub use address::ClientAddress;
pub use connections::{Activity, Admitted, Connection, ConnectionId, ConnectionLimits, Connections};
pub use duplicate_node::{Admission, admission};
pub use file_budget::{FileBudget, FileNeeds, TooFewFiles};
pub use handshake::{HandshakeCheck, ListenerKind, is_shut_out, read_hello};
pub use notices::{Notices, Summary};
