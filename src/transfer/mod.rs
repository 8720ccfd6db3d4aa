//! Transfers of slices between nodes: rebalancing, the rebuild of a lost store, and cleanup (`docs/REBALANCING.md`).

mod cleanup;
mod completeness;
mod rebalance;
mod rebuild;
mod store_state;

pub use cleanup::Cleanup;
pub use completeness::Completeness;
pub use rebalance::Rebalance;
pub use rebuild::{Rebuild, SliceState};
pub use store_state::StoreState;
