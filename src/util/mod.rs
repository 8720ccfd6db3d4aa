//! General utilities that know nothing about the store.

mod restart_budget;
mod unordered_map;

pub use restart_budget::{RestartBudget, RestartRule};
pub(crate) use unordered_map::UnorderedMap;
