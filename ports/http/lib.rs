//! The HTTP port of a node: probes, metrics, console, admin API and key-value API.
//!
//! ```text
//!   server ─► connection ─► dispatch: route, origin, login, permission ─► routes/ ─► Gateway of the node
//! ```
//!
//! The server has threads of its own, so a blocked shard delays no probe and no scrape. `routes/` is the one table
//! from which requests are dispatched and the OpenAPI document is generated.

pub mod body;
mod call;
mod connection;
mod dispatch;
mod encoder;
mod known_fields;
mod members;
mod metrics;
mod openapi;
mod problem;
mod route;
mod routes;
mod server;
mod service;
mod shared;
mod timeout;
mod times;
mod ttl;
mod view;

pub use metrics::counters_as_text;
pub use problem::Problem;
#[cfg(feature = "fuzzing")]
pub use routes::fuzzing::parse_parameters;
pub use server::{HttpServer, ListenError};
pub use service::{Peer, Service};
pub use times::{BadTime, TypedTime};
pub use ttl::{BadTtl, Ttl};
pub use view::{BadKey, View, kind_of};
