//! Cluster administration: the commands of operators, and the phases of a layout change (REPLICATION.md,
//! "Layout epochs").

pub mod auth;
mod cancel;
mod databases;
mod decommission;
mod derived_buckets;
mod force_remove;
pub mod health;
mod histories;
mod holders;
mod leases;
mod loads;
mod lost_slices;
mod metadata;
mod old_layouts;
mod phases;
mod plan;
mod readiness;
mod rebalance;
mod reidentify;
mod removal;
mod replication;
mod restore;
mod stage;
mod tables;
mod temporary_histories;
mod upgrade;
mod voter;

pub use cancel::{CancelError, ChangeVote};
pub use databases::{DEFAULT_DATABASES, RedisDatabase, default_database};
pub use force_remove::SurvivorsError;
pub use leases::{Lease, LeaseTimer};
pub use loads::NewLoad;
pub use metadata::{CommandId, NewBucket, newer_metadata_may_allow};
pub use old_layouts::{migrate_layouts, number_first_database};
pub use phases::{Move, Reports};
pub use plan::PlanError;
pub use readiness::{ReadinessError, check_readiness, check_staying_owners, dropped_replicas};
pub use rebalance::Rebalance;
pub use reidentify::{ReidentifyError, reidentify};
pub use removal::RemovalError;
pub use replication::{TooFewMembers, check_guarantees};
pub use stage::StageError;
pub use upgrade::UnsupportedCluster;
pub use voter::{EpochVote, VOTE_KEY, Voter};
