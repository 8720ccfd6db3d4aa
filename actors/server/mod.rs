//! Incoming connections: accept loop, handshake, and the sessions of clients and peers.

mod accept;
mod client_session;
mod drain;
mod gateway;
mod handshake;
mod key_call;
mod peer_session;
mod readiness;
mod refusals;
mod relay_fetches;
mod services;
mod table_gateway;

pub use accept::ConnectionState;
pub use accept::{Acceptor, Slot};
pub use drain::{Drain, Stage};
pub use gateway::Gateway;
pub use gateway::{NodeStats, NodeStatsSources};
pub use handshake::accept_frames;
pub(crate) use key_call::stall_for_takeover;
pub use key_call::{KeyCall, KeyError};
pub use services::Services;

pub(crate) use drain::stopping;
pub use refusals::refuse_protocol;
