//! Transfers of slices between nodes: rebalancing, the rebuild of a lost store, and cleanup (`docs/REBALANCING.md`).

mod completeness;
mod progress;
mod rebalance;
mod rebuild;
mod store_state;

pub use completeness::Completeness;
pub use progress::Transfer;
pub use rebalance::Takeover;
pub use rebuild::{Rebuild, SliceState};
pub use store_state::{StoreAge, StoreMark};
