//! Transfers of slices between nodes: rebalancing, the rebuild of a lost store, and cleanup (`docs/REBALANCING.md`).

mod cleanup;
mod completeness;
mod page;
mod proof;
mod rebalance;
mod rebuild;
mod store_state;
mod streams;
mod table;

pub use cleanup::Cleanup;
pub use completeness::Completeness;
pub use page::{Page, PageError};
pub use proof::DropProof;
pub use rebalance::Rebalance;
pub use rebuild::{Rebuild, SliceState};
pub use store_state::StoreState;
pub use streams::{Stream, Streams};
pub use table::NewTable;
