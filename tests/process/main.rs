//! The program as its users have it: processes, real sockets, real disks, kill -9.
//!
//! Few and slow. Every wait has an end, every process is one that the test started, and it ends
//! with the test.

#![allow(clippy::unwrap_used)]

mod addresses;
mod asked_extension;
mod backup;
mod backup_beside;
mod backup_deltas;
mod backup_repository;
mod backup_s3;
mod bad_input;
mod bench;
mod blocked_extension;
mod certificates;
mod client_routing;
mod cluster;
mod command;
mod completions;
mod copied_attributes;
mod counter;
mod data_types;
mod dev;
mod dev_refused;
mod drain;
mod erasure;
mod exit_codes;
mod failing_sync;
mod fixed_settings;
mod flipped_bytes;
mod flips;
mod force_remove;
mod former_users;
mod frozen;
mod full_disk;
mod http;
mod http_api;
mod http_contexts;
mod http_json;
mod http_limits;
mod http_stamps;
mod idle_clients;
mod init;
mod joining;
mod killed;
mod linearizable;
mod locked_commands;
mod logins;
mod lost_disk;
mod network_partition;
mod other_cluster;
mod permissions;
mod plain_operations;
mod planted;
mod ports;
mod quick_start;
mod readme;
mod redis_port;
mod reidentify;
mod resized;
mod resumed_import;
mod salvage;
mod secure;
mod sick_node;
mod start_and_stop;
mod streams;
mod tls_refusals;
mod tombstones;
mod transactions;
mod transfer;
mod transfer_edges;
mod transfer_failures;
mod transfer_rest;
mod typed_values;
mod writer;
