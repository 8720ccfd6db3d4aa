//! Membership: the list of members that nodes exchange by gossip.
//!
//! ```text
//!   round ────────── digest ───────────────► answer
//!   merge, answer ◄─ newer entries, digest ─
//!         ────────── newer entries ────────► merge
//! ```
//!
//! Every node has the whole member list, and the lists converge even if messages are lost or repeated: [`MemberList`]
//! is a CRDT. A node publishes its own addresses, zone and capacity. Only operators change the state of a member, so a
//! silent member stays a member. Nodes never exchange suspicions, so an outage causes no traffic: each node judges its
//! peers by the heartbeats that it receives.
//!
//! In a large cluster, the heartbeats of all members would make each round too long. There a round sends only a checksum,
//! and each node publishes which of its few neighbours it is connected to (`reachability.rs`).

mod bootstrap;
mod command;
mod gossip;
mod heartbeats;
mod linked;
mod list;
mod member;
mod neighbours;
mod peer_addresses;
mod reachability;

pub use bootstrap::{Bootstrap, BootstrapError, StartAs, StartFacts};
pub use cartwheel_wire::membership::MemberState;
pub use command::{RefusedCommand, check_command, check_force_removal, check_replaced};
pub use gossip::Contact;
pub use gossip::{Gossip, GossipOptions, LargeRound, UnknownMember};
pub use heartbeats::Beat;
pub use heartbeats::{PHI_DOWN, Presence, Silence};
pub use linked::{NamedBySeeds, linked_peers};
pub use list::{MemberList, MemberVersions};
pub use member::{Life, Member, MemberSettings, Profile, ProfileVersion, PublishedProfile, StateCommand};
pub use neighbours::neighbours;
pub use peer_addresses::PeerAddresses;
