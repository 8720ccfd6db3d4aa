//! Holds docs/using/PROTOCOL.md and docs/reference/ to the code: their tables, types and bytes.
//!
//! A client author in another language has nothing else to go by, so the page is read here as
//! that author would: types out of its tables, bodies decoded by them.

mod document;
mod exchange;
mod schema;
mod serde_names;
mod tables;
mod types;
