//! `CoordinatorActor`, which runs the gets and puts of one shard, and the tasks of listings, queries and transactions.
//! `src/coordination/` decides.

pub(crate) mod actor;
mod list;
mod peer_batches;
mod query;
pub mod transaction;

pub use actor::StartNumbers;
pub use actor::{CoordinatorActor, CoordinatorParts, Resolve};
pub use list::Listings;
pub use query::{Queries, QuerySource};
pub use transaction::TransactionOutcome;
