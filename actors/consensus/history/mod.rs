//! The histories of buckets: their drainers, and the requests of clients. `src/consensus/cdc/` has the rules.

mod clock_falls;
mod closing;
mod drainer;
mod due_keys;
mod log;
mod pass;
mod reads;

pub(crate) use closing::Closings;
pub(crate) use drainer::Drainers;
pub(crate) use reads::routes;
