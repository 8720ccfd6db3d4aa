//! Merkle trees: which records two owners of a slice don't share (the paper, 4.7; REPLICATION.md, section 6).
//!
//! ```text
//!   level 0   root    the whole slice, a range of key hashes
//!         1   inner   a quarter of it: its sum is the sum of its children
//!         …
//!         5   leaf    a 1024th of it: the sum of the fingerprints of its records
//! ```
//!
//! Equal sums mean equal records. Since a sum changes by a subtraction and an addition, each write updates
//! its leaf, and the leaf is written in the batch of the record: only a store that has lost synced writes
//! builds its trees from the records.
//! Only leaves are stored; the other sums are added up when a peer asks for them.

mod clock_key;
mod clocks;
mod closing;
mod comparisons;
mod completeness;
mod contents;
mod descent;
mod exchange;
mod floor;
mod forest;
mod forgetting;
mod known_records;
mod leaf_key;
mod leaf_load;
mod node;
mod numbered;
mod proofs;
mod pull_rounds;
mod pulling;
mod rebuild;
mod records_reply;
mod recount;
mod scrub;
mod set_sums;
mod slice_clock;
mod store_mark;
mod sum;
mod takeover;
mod transfer;
mod tree;

pub use clock_key::ClockKey;
pub use clocks::{ClockChange, Clocks};
pub use closing::Closing;
pub use comparisons::{Compared, Comparisons};
pub use completeness::Completeness;
pub use contents::{Contents, ContentsRead};
pub use descent::{Descent, Ended, Found};
pub use exchange::{Exchange, Exchanged};
pub use floor::{SliceClocks, common_clock};
pub use forest::{Forest, Replaced};
pub use forgetting::{Forgetting, KeptTombstone};
pub use leaf_key::LeafKey;
pub use leaf_load::LeafLoad;
pub use node::TreeNode;
pub use proofs::Proofs;
pub use pull_rounds::{Detail, PullRounds};
pub use pulling::{Doubtful, PullError, Pulling};
pub use rebuild::{Rebuild, SliceState};
pub use records_reply::RecordsReply;
pub use recount::Recount;
pub use scrub::{Scrub, Scrubbed};
pub use set_sums::{Difference, SetSums};
pub use slice_clock::SliceClock;
pub use store_mark::{StoreAge, StoreMark};
pub use sum::{Fingerprint, LeafSum, Sum};
pub use takeover::Takeover;
pub use transfer::Transfer;
