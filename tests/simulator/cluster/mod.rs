//! The nodes of a run: real ones, with everything around them simulated.

mod addresses;
mod clock;
mod host;
mod member_lists;
mod node;
mod panic_injection;
mod placement;
mod processor;
mod stranger;

pub use addresses::Addresses;
pub use host::live;
pub use member_lists::ExitedNodes;
pub use member_lists::MemberLists;
pub(crate) use node::NoFacts;
pub use node::{
    CLUSTER, Configure, DRAINED, NodeEnvironment, client_address, config, duplicate_address, duplicate_name,
    is_of_node, name, secret,
};
pub use placement::Placement;
pub use processor::Machine;
