//! Background jobs. Each job asks the scheduler before every step, so one throttle bounds the total load.
//!
//! | job | runs in |
//! |---|---|
//! | rebuild, rebalance | `anti_entropy/transfer.rs`, `streams.rs`, `recovery.rs` |
//! | hints | `hints/` |
//! | cleanup | `maintenance/cleanup.rs`, `deleted_buckets.rs` |
//! | repair | `anti_entropy/actor.rs`, `consensus/catch_up.rs` |
//! | gc | `anti_entropy/gc.rs`, `tombstones.rs`; `maintenance/expiry.rs`; `feed/trim.rs` |
//! | scrub | `anti_entropy/scrub.rs` |
//! | compaction | `maintenance/compaction.rs` |

pub(crate) mod context;
pub(crate) mod exchange_error;
pub(crate) mod local_records;
pub(crate) mod scheduler;

pub use context::JobActor;
pub use context::{NodeContext, Published};
pub use scheduler::{Permit, SchedulerActor, SchedulerHandle};
