//! What a node knows of its peers: the member list, who is up, and the peers' clocks (the Dynamo paper, 4.8).

pub mod clock_jumps;
pub mod clock_offset;
pub mod failure;
pub mod membership;
pub mod messages;
