//! Local cluster: several nodes on this machine, as processes of this program.
//!
//! ```text
//!   DATA/dev.lock           locked while the cluster runs, by the process whose id it holds
//!   DATA/cluster.toml       id, secret, number of nodes, first port and founding version, created once
//!   DATA/nodes              ids of the nodes that run, once some were added or removed
//!   DATA/cut                ids of the nodes that are cut off, with `--cuttable`
//!   DATA/node-1/config.toml written at every start, since the ports may differ
//!   DATA/node-1/data/       the store
//!   DATA/node-1/log         output of the process
//! ```
//!
//! Each node stops when its standard input is closed, so that no node outlives the parent process, even if the parent
//! is killed.

mod data_lock;
mod identity;
mod plan;
mod ports;
mod process;
mod relays;
mod roster;

pub use data_lock::DataLock;
pub use identity::{ClusterFileError, Identity};
pub use plan::{NODES_MAX, OWN_SETTINGS, Plan, PlannedNode};
pub use ports::{PortError, probe};
pub use process::wait_for_orphans;
pub use process::{NodeProcess, ProcessError, is_own};
pub use relays::Relays;
pub use roster::{Roster, as_text};
