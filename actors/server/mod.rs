//! Incoming connections: accept loop, handshake, and the sessions of clients and peers.

mod accept;
mod auth;
mod batch_request;
mod client_session;
mod connection_state;
mod drain;
mod gateway;
mod handshake;
mod key_call;
mod peer_session;
mod refusals;
mod services;
mod vitals;

pub use accept::{Acceptor, Slot};
pub use auth::{AuthStats, Authenticator, Caller, UserSource};
pub use connection_state::ConnectionState;
pub use drain::{Drain, Stage};
pub use gateway::Gateway;
pub use handshake::accept_frames;
pub use key_call::{KeyCall, KeyError};
pub use services::Services;
pub use vitals::{VitalSources, Vitals};
