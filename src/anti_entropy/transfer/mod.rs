//! Transfers of slices between nodes: rebalancing, the rebuild of a lost store, and cleanup (`docs/internals/REBALANCING.md`).

mod cleanup;
mod completeness;
mod page;
mod rebuild;
mod store_state;

pub use cleanup::Cleanup;
pub use cleanup::DropProof;
pub use completeness::Completeness;
pub use page::NewTable;
pub use page::{Page, PageError};
pub use page::{Stream, Streams};
pub use rebuild::{Rebuild, SliceState};
pub use store_state::StoreState;
