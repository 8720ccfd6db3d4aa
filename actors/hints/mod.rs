//! `HintStoreActor`, which delivers hints to their owners. `src/hints/` and `src/coordination/handoff.rs` decide.

mod actor;
pub(crate) mod deliveries;

pub use actor::HintStoreActor;
