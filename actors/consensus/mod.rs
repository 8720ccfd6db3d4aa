//! The jobs of linearizable buckets, and their histories. `src/consensus/` decides.

pub(crate) mod catch_up;
pub(crate) mod dedup_backfill;
pub mod history;

pub use catch_up::catch_up;
pub use dedup_backfill::backfill_dedup_histories;
