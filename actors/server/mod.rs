//! Incoming connections: accept loop, handshake, and the sessions of clients and peers.

mod accept;
mod auth;
mod batch_request;
mod client_session;
mod connection_state;
mod drain;
mod gateway;
mod handshake;
mod peer_session;
mod refusals;
mod services;
mod vitals;

pub use accept::Acceptor;
pub use auth::{AuthStats, Authenticator, Caller, UserSource};
pub use drain::{Drain, Stage};
pub use gateway::Gateway;
pub use services::Services;
pub use vitals::{VitalSources, Vitals};
