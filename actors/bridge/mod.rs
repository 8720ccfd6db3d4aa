//! The bridge: typed messages to other nodes, MessagePack over TCP.
//!
//! ```text
//!   coordinator ── batches ──► Link (one a shard and peer) ══ TCP ══► peer session ──► replicas
//!               ◄─ replies ──                              ◄═══════                ◄── of any shard
//! ```
//!
//! The connecting node sends requests, and the accepting node sends replies. Outside the hot path, use `Peers::call`,
//! which sends one request to this node or a peer and waits for the reply.
//!
//! Links are one-way, so two nodes that connect to each other at once need no rule for which connection stays.

mod call_error;
mod link;
mod link_actor;
mod link_keeper;
mod peer_connections;
mod peer_event;
mod peers;
mod router;
mod seed;

pub use call_error::CallError;
pub use link::{Link, LinkOptions, PeerIdentity, Upkeep};
pub use link_actor::{LinkActor, LinkParts, OnForceRemoved};
pub use link_keeper::LinkKeeper;
pub use peer_connections::PeerConnections;
pub use peer_event::{PeerEvent, PeerUp};
pub use peers::Peers;
pub use peers::{Links, ShardLinks};
pub use router::{Call, Envelope, MissingHandler, Router};
pub use seed::Seed;

pub(crate) use link::{CALL_CREDITS, class_of};
