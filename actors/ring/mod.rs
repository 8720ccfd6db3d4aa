//! `RingActor`, which stores the layout, and the calls by which nodes choose and exchange layouts. `src/ring/` decides.

pub(crate) mod actor;
pub(crate) mod layout_transfer;
mod proposer;
pub(crate) mod refused_store;

pub use actor::FollowChosen;
pub use actor::first_ring;
pub use actor::{Follow, RingActor, SaveStoreState, SaveTime};
pub use layout_transfer::{layout_routes, push_layout};
pub use proposer::{Proposer, VOTE_TIMEOUT};
pub use refused_store::{StoreRefusal, reason_of_refusal};
