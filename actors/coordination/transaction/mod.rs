//! Transactions: their coordination, and the resolution of abandoned ones. The decisions are in `src/coordination/transaction/`.

mod coordination;
mod resolver;
mod steps;

pub use coordination::{TransactionOutcome, Transactions};
pub use resolver::ResolverActor;
pub use steps::Steps;
