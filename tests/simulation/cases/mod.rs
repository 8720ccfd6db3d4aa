//! Cases that a campaign would meet too seldom, as runs of any seed.

pub mod addresses;
pub mod blocking_read_repair;
pub mod bulk_transfers;
pub mod cached_ballots;
pub mod conditional_puts;
pub mod corruption;
pub mod credits;
pub mod data_types;
pub mod slice_clocks;

pub mod copies;
pub mod dead_clients;
pub mod dead_ranges;
pub mod decommission;
pub mod deletes;
pub mod distant_streams;
pub mod distant_zones;
pub mod duplicate_nodes;
pub mod dynamodb;
pub mod failed_rebalances;
pub mod fallbacks;
pub mod feeds;
pub mod flood;
pub mod full_disks;
pub mod full_trees;
pub mod generations;
pub mod gray_failures;
pub mod hints;
pub mod histories;
pub mod history_restores;
pub mod interleavings;
pub mod interrupted_transfers;
pub mod keys;
pub mod large_clusters;
pub mod large_stores;
pub mod last_writers;
pub mod late_answers;
pub mod late_read_repair;
pub mod layouts;
pub mod leases;
pub mod listings;
pub mod lost_dots;
pub mod lost_majorities;
pub mod lost_stores;
pub mod members;
pub mod power_cuts;
pub mod redis;
pub mod replication;
pub mod retries;
pub mod retry_quorum;
pub mod returning_stores;
pub mod single_nodes;
pub mod slow_exchanges;
pub mod transactions;
pub mod truncations;
pub mod undecided_changes;
pub mod unsynced_answers;
pub mod wrong_stamps;
pub mod zones;

/// Nodes don't compare their data: an owner gets what it has missed by hints, reads and writes alone.
pub fn without_anti_entropy(config: &mut cartwheel::config::Config) {
    config.repair.interval_ms = 3_600_000;
}

/// Nodes neither ask for missed writes nor compare their data: an owner learns of them by reads and writes
/// alone.
pub fn without_repair(config: &mut cartwheel::config::Config) {
    without_anti_entropy(config);
    config.repair.hint_round_ms = 3_600_000;
}
