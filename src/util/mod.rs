//! Utilities without any knowledge of the store.

mod restart_budget;
mod unordered_map;

pub use restart_budget::{RestartBudget, RestartRule};
pub(crate) use unordered_map::UnorderedMap;
