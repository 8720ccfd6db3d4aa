//! Incoming connections: accept loop, handshake, and the sessions of clients and peers.

mod accept;
mod batch_request;
mod client_session;
mod connection_state;
mod handshake;
mod peer_session;
mod refusals;
mod services;

pub use accept::Acceptor;
pub use services::Services;
