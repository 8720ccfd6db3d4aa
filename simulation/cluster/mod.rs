//! The nodes of a run: real ones, with everything around them simulated.

mod addresses;
mod clock;
mod member_lists;
mod node;
mod panic_injection;
mod placement;
mod processor;

pub use addresses::Addresses;
pub use member_lists::ExitedNodes;
pub use member_lists::MemberLists;
pub use node::{
    Configure, DRAINED, NodeEnvironment, client_address, config, duplicate_address, duplicate_name, is_of_node, live,
    name, secret,
};
pub use placement::Placement;
pub use processor::Machine;
