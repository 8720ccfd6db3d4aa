//! Background jobs. Each job asks the scheduler before every step, so one throttle bounds the total load (decision 74).
//!
//! | job | runs in | logic in |
//! |---|---|---|
//! | rebuild, rebalance | `transfer.rs`, `streams.rs` | `src/transfer/` |
//! | hints | `hint_store.rs` | `src/hints/` |
//! | cleanup | `cleanup.rs`, `deleted_buckets.rs` | `src/transfer/cleanup.rs` |
//! | repair | `anti_entropy.rs` | `src/repair/` |
//! | gc | `gc.rs`, `expiry.rs` | `src/gc/` |
//! | scrub | `scrub.rs` | `src/repair/scrub.rs` |

mod anti_entropy;
mod cleanup;
mod context;
mod deleted_buckets;
mod deliveries;
mod exchange;
mod expiry;
mod gc;
mod hint_store;
mod ingestion;
mod record_pulls;
mod scheduler;
mod scrub;
mod slice_pages;
mod streams;
mod transfer;
mod trees;

pub use anti_entropy::AntiEntropyActor;
pub use cleanup::cleanup;
pub use context::JobActor;
pub use context::{NodeContext, Published};
pub use deleted_buckets::sweep_deleted_buckets;
pub use expiry::expire;
pub use gc::GcActor;
pub use hint_store::HintStoreActor;
pub use scheduler::{SchedulerActor, SchedulerHandle};
pub use scrub::scrub;
pub use transfer::TransferActor;
