//! Incoming connections: accept loop, handshake, and the sessions of clients and peers.

mod accept;
mod auth;
mod client_session;
mod drain;
pub mod feed;
mod gateway;
mod handshake;
pub mod history;
mod key_call;
mod list;
mod peer_session;
mod query;
mod readiness;
mod refusals;
mod relay_fetches;
mod services;
mod table_gateway;
pub mod transaction;

pub use accept::ConnectionState;
pub use accept::{Acceptor, Slot};
pub use auth::{AuthStats, Authenticator, Caller, UserSource};
pub use drain::{Drain, Stage};
pub use gateway::Gateway;
pub use gateway::{NodeStats, NodeStatsSources};
pub use handshake::accept_frames;
pub(crate) use key_call::stall_for_takeover;
pub use key_call::{KeyCall, KeyError};
pub use list::Listings;
pub use query::{Queries, QuerySource};
pub use services::Services;
pub use transaction::TransactionOutcome;

pub(crate) use drain::stopping;
pub use refusals::refuse_protocol;
