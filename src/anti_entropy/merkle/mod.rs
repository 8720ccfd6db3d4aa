//! Merkle trees, which find the records in which two owners differ (the Dynamo paper, 4.7; REPLICATION.md,
//! "The Merkle tree").
//!
//! ```text
//!   level 0   root    the whole slice, a range of key hashes
//!         1   inner   a quarter of it: its sum is the sum of its children
//!         …
//!         5   leaf    a 1024th of it: the sum of the fingerprints of its records
//! ```
//!
//! Equal sums mean equal records. A write changes its leaf's sum by one subtraction and one addition, in the same batch
//! as the record. Only a store that has lost synced writes builds its trees from the records. Only leaves are stored;
//! the sums of inner nodes are added up when a peer asks for them.
//!
//! Leaves don't divide as they fill: with 32 records in each, a billion keys would need 750 MB of sums in memory. The
//! key log finds the differences in a large leaf instead.

mod forest;
mod key_log;
mod leaf_key;
pub(crate) mod node;
mod recent_changes;
mod recount;
mod sum;

pub use forest::{Forest, Replaced};
pub use key_log::{KEY_LOG_BLOCK_LEN, KeyLog, PageRead};
pub use leaf_key::LeafKey;
pub use leaf_key::LeafLoad;
pub use node::{LEAVES, TreeNode, leaf_of};
pub use recent_changes::RecentChanges;
pub use recount::Recount;
pub use sum::{Fingerprint, LeafSum, Sum};
