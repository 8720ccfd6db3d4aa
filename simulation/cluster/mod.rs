//! The nodes of a run: real ones, with everything around them simulated.

mod addresses;
mod clock;
mod given_up;
mod machine;
mod member_lists;
mod node;
mod panic_injection;
mod placement;
mod processor;

pub use addresses::Addresses;
pub use given_up::GivenUp;
pub use machine::Machine;
pub use member_lists::MemberLists;
pub use node::{
    Configure, DRAINED, Habitat, client_address, config, is_of_node, live, name, secret, twin_address, twin_name,
};
pub use placement::Placement;
