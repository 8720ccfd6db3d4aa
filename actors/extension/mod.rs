//! Extensions: actors of other crates, and their access to the node.
//!
//! ```text
//!   Extension::new(name, factory)          names, kinds, settings: checked before anything starts
//!       .answers::<Message>(reach)    ──►  router: MessagePack only from other nodes
//!       .consumes(bucket)             ──►  this node's shares of a bucket's change feed
//!       .consumes_history(bucket)     ──►  or, at one node, every change in its history
//!       .shows_state()               ──►  a line in the status of the node
//!       .build()                      ──►  NodeOptions::extensions
//!
//!   start order: shards ─► extensions, in the order given ─► listeners
//! ```
//!
//! Each extension's actor runs on its own thread, so that blocking delays no other actor. The actor is supervised, with
//! its own restart budget. A panic loses the current message, and `restarting` must rebuild all state that is not in
//! the extension's store. An extension that fails too often stops, but the node continues. See `docs/internals/EXTENDING.md`.

mod builder;
mod consumer;
mod data;
mod handle;
mod mailbox_proxy;
mod registered;
mod runtime_state;
mod state;
mod store;
mod supervisor;

pub use builder::{Extension, ExtensionBuilder, NoSettings};
pub use cartwheel::admission::extension::Reach;
pub use consumer::{Consumed, ConsumedHistory, SHARES};
pub use data::Data;
pub(crate) use handle::Environment;
pub use handle::NodeHandle;
pub use mailbox_proxy::Request;
pub(crate) use registered::Registered;
pub use registered::{ExtensionError, check};
pub(crate) use state::Inspection;
pub use state::{Inspect, State};
pub use store::{Changes, ExtensionStore, ExtensionStoreError};
