//! Transactions: their coordination, and the resolution of abandoned ones. The decisions are in `src/transaction/`.

mod coordination;
mod resolver;
mod steps;

pub use coordination::Transactions;
pub use resolver::ResolverActor;
pub use steps::Steps;
