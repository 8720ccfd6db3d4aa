//! `INFO`. The node presents itself as a standalone primary: the sizes of databases are the cluster's, and all other
//! figures are this node's.

use std::fmt::Write;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketSizes, Get};
use cartwheel_lua::REDIS_VERSION;
use cartwheel_redis::{Reply, is};
use tokio::time::Instant;

use super::Session;
use crate::database::Database;
use crate::table;

/// The age up to which a plain `INFO` reuses the sizes of the databases. Some libraries send one on each connection.
const SIZES_AGE: Duration = Duration::from_secs(60);

/// The time limit for counting the databases. After it, `INFO` shows the previous sizes.
const COUNT_TIMEOUT_MS: u32 = 1000;

fn asks_for(wanted: &[Bytes], name: &str) -> bool {
    wanted.iter().any(|argument| is(argument, name) || is(argument, "all") || is(argument, "everything"))
}

fn is_default(wanted: &[Bytes]) -> bool {
    wanted.is_empty() || wanted.iter().any(|argument| is(argument, "default"))
}

impl Session<'_> {
    /// Counts the databases if `INFO` with these arguments shows them, and the last count is too old.
    pub(super) async fn count_databases(&self, wanted: &[Bytes]) {
        let age_max = match (asks_for(wanted, "keyspace"), is_default(wanted)) {
            (true, _) => Duration::ZERO,
            (false, true) => SIZES_AGE,
            (false, false) => return,
        };
        {
            let mut sizes = self.shared.database_sizes.lock();
            if sizes.counted.is_some_and(|counted| counted.elapsed() < age_max) {
                return;
            }
            sizes.counted = Some(Instant::now());
        }
        let (gateway, node) = (&self.shared.gateway, self.shared.gateway.own_caller());
        let deadline = Instant::now() + Duration::from_millis(COUNT_TIMEOUT_MS.into());
        let Ok(sizes) = gateway.ask(&node, &BucketSizes {}, COUNT_TIMEOUT_MS / 2).await else {
            return;
        };
        let counts = gateway.databases().into_iter().map(async |(number, bucket)| {
            let estimate = sizes.iter().find(|size| size.name == bucket.name).map_or(0, |size| size.keys);
            if let Ok(size) = Database::of(self.shared, &node, bucket, deadline).sample(estimate).await {
                self.shared.database_sizes.lock().by_number.insert(number, size);
            }
        });
        futures::future::join_all(counts).await;
    }

    pub(super) fn info(&self, wanted: &[Bytes]) -> Reply {
        let server_fields: fn(&Self) -> String = Self::server_fields;
        let sections = [
            ("Server", server_fields),
            ("Clients", Self::client_fields),
            ("Memory", Self::memory_fields),
            ("Persistence", |_| "loading:0 ".to_owned()),
            ("Stats", Self::stats_fields),
            ("Replication", |_| "role:master connected_slaves:0 ".to_owned()),
            ("Commandstats", Self::command_fields),
            ("Cluster", |_| "cluster_enabled:0 ".to_owned()),
            ("Keyspace", Self::keyspace_fields),
        ];
        let mut texts = Vec::new();
        for (name, fields) in sections {
            if asks_for(wanted, name) || is_default(wanted) && name != "Commandstats" {
                texts.push(format!("# {name}\r\n{}", fields(self).replace(' ', "\r\n")));
            }
        }
        Reply::text(texts.join("\r\n"))
    }

    fn server_fields(&self) -> String {
        let (version, node) = (env!("CARGO_PKG_VERSION"), self.shared.gateway.node());
        let uptime = self.shared.started.elapsed().as_secs();
        format!(
            "redis_version:{REDIS_VERSION} server_name:cartwheel cartwheel_version:{version} cartwheel_node:{node} \
             redis_mode:standalone arch_bits:64 uptime_in_seconds:{uptime} uptime_in_days:{} ",
            uptime / 86_400
        )
    }

    fn client_fields(&self) -> String {
        let (connected, most) = (self.shared.clients.lock().len(), self.shared.connections_max);
        format!("connected_clients:{connected} maxclients:{most} blocked_clients:0 ")
    }

    /// The data is on disk, so the memory is that of the caches and the buffers.
    fn memory_fields(&self) -> String {
        let node_stats = self.shared.gateway.node_stats();
        let store =
            node_stats.store.memtable_bytes + node_stats.store.block_cache_bytes + node_stats.store.table_reader_bytes;
        let (scripts, script_bytes) = self.shared.scripts().size();
        let used = store
            + node_stats.record_cache_bytes
            + node_stats.dedup_bytes
            + node_stats.client_bytes
            + script_bytes as u64;
        format!(
            "used_memory:{used} used_memory_human:{:.2}M used_memory_scripts:{script_bytes} \
             number_of_cached_scripts:{scripts} mem_clients_normal:{} maxmemory:0 maxmemory_policy:noeviction ",
            used as f64 / f64::from(1 << 20),
            node_stats.client_bytes
        )
    }

    fn stats_fields(&self) -> String {
        let stats = self.shared.stats.lock().clone();
        let fields = [
            ("total_connections_received", stats.connections),
            ("total_commands_processed", stats.commands.iter().map(|command| command.calls).sum()),
            ("total_net_input_bytes", stats.input_bytes),
            ("total_net_output_bytes", stats.output_bytes),
            ("rejected_connections", stats.rejected_connections),
            ("evicted_keys", 0),
            ("keyspace_hits", stats.hits),
            ("keyspace_misses", stats.misses),
            ("total_error_replies", stats.error_replies),
        ];
        fields.map(|(name, count)| format!("{name}:{count} ")).concat()
    }

    fn command_fields(&self) -> String {
        let commands = self.shared.stats.lock().commands.clone();
        let mut fields = String::new();
        for command in table::all() {
            if let Some(stats) = commands.get(command.index).filter(|stats| stats.calls > 0) {
                let (name, calls, micros) = (command.name, stats.calls, stats.micros);
                let mean = micros as f64 / calls as f64;
                // Writing to memory can't fail.
                let _ = write!(fields, "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={mean:.2} ");
            }
        }
        fields
    }

    /// The databases that have keys, and that the client may read.
    fn keyspace_fields(&self) -> String {
        let sizes = self.shared.database_sizes.lock().by_number.clone();
        let mut fields = String::new();
        for (number, bucket) in self.shared.gateway.databases() {
            if let Some(caller) = &self.caller
                && let Some(size) = sizes.get(&number).filter(|size| size.keys > 0)
                && self.shared.gateway.authorize(caller, Get::KIND, Some(&bucket.name)).is_ok()
            {
                let _ = write!(
                    fields,
                    "db{number}:keys={},expires={},avg_ttl={} ",
                    size.keys, size.expiring, size.mean_ttl_ms
                );
            }
        }
        fields
    }
}
