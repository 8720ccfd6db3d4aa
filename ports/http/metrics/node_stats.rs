//! The metrics that only a node's own `/metrics` has: those of its process, store, jobs and certificates.

use cartwheel::gossip::failure::Sickness;
use cartwheel::message::client::{JobDescription, JobState, StatusDescription};
use cartwheel::ring::layout::Phase;
use cartwheel::store::{CommitStats, StoreStats};
use cartwheel_actors::NodeStats;
use prometheus_client::metrics::MetricType::{Counter, Gauge, Histogram};

use super::page::{NodePage, Value};

impl NodePage<'_> {
    pub fn status(&mut self, status: &StatusDescription) {
        self.add(
            "build_info",
            "The version of the program, as a label.",
            Gauge,
            [(vec![("version", status.version.clone())], Value::Whole(1))],
        );
        self.gauge("uptime_seconds", "Time since the node's start.", status.uptime_ms as f64 / 1e3);
        self.counter("cpu_seconds", "User and system time of the process.", Value::Real(status.cpu_us as f64 / 1e6));
        self.gauge("resident_memory_bytes", "Resident memory of the process.", resident_bytes().unwrap_or(0.0));
        self.flag("rebuilding", "1 while the store is rebuilt from the other owners.", status.lacks_slices());
        let causes = Sickness::ALL.map(|cause| (cause.name(), f64::from(status.sickness == Some(cause))));
        self.gauges("sick", "1 while the node finds itself sick, by cause.", "cause", causes);
        let lags = status.extensions.iter().filter_map(|own| Some((&own.name, own.lag_ms? as f64 / 1e3)));
        let help = "The time for which an extension has been behind the change feed that it consumes.";
        self.gauges("extension_lag_seconds", help, "extension", lags);
        let (offset_ms, limit_ms) = status.clock.map_or((0.0, 0.0), |clock| {
            (
                clock.offset_ms as f64 * if clock.is_ahead || clock.offset_ms == 0 { 1.0 } else { -1.0 },
                clock.limit_ms as f64,
            )
        });
        self.gauge("clock_offset_seconds", "How far the node's clock is ahead of the cluster time.", offset_ms / 1e3);
        self.gauge(
            "clock_offset_limit_seconds",
            "The offset over which the node refuses to stamp writes.",
            limit_ms / 1e3,
        );
    }

    pub fn jobs(&mut self, jobs: &[JobDescription]) {
        // Prometheus owns the label `job`.
        let mut add = |name, help, value: fn(&JobDescription) -> f64| {
            self.gauges(name, help, "task", jobs.iter().map(|job| (job.kind, value(job))));
        };
        add("job_throughput_bytes_per_second", "A job's rate over the last ten seconds.", |job| {
            job.bytes_per_second as f64
        });
        add("job_eta_seconds", "Time until a job's task is done; 0 if there is none.", |job| {
            job.eta_ms.unwrap_or(0) as f64 / 1e3
        });
        add("job_paused", "1 while an operator has paused a job.", |job| {
            u8::from(job.state == JobState::Paused).into()
        });
    }

    pub fn node_stats(&mut self, node_stats: &NodeStats) {
        let NodeStats { view, store, .. } = node_stats;
        self.gauge("layout_epoch", "The epoch of the node's layout.", view.epoch as f64);
        self.flag("layout_changing", "1 while a layout change is in progress.", view.phase != Phase::Stable);
        self.flag(
            "restoring",
            "1 while a restore is unfinished, and requests for data are refused.",
            node_stats.is_restoring,
        );
        let help = "Slices whose linearizable keys are refused, since a majority of their owners has lost its data.";
        self.gauge("lost_slices", help, node_stats.lost_slices as f64);
        let pages = ["query", "scan", "list"].map(|kind| {
            let counters = node_stats.pages.get(kind).copied().unwrap_or_default();
            (vec![("kind", kind.to_owned())], Value::seconds(&counters))
        });
        self.add("page_duration_seconds", "Time for a page of a query, a scan or a listing.", Histogram, pages);
        let help = "When the last complete backup of the cluster has ended; zero before the first.";
        self.gauge("last_backup_timestamp_seconds", help, node_stats.last_backup_ms as f64 / 1000.0);
        let help = "Anti-entropy has proven that the node has every write that the other owners had this long ago.";
        self.gauge("repair_proof_age_seconds", help, node_stats.proof_age.as_secs_f64());
        let parts = [
            ("memtables", store.memtable_bytes),
            ("block_cache", store.block_cache_bytes),
            ("table_readers", store.table_reader_bytes),
            ("record_cache", node_stats.record_cache_bytes),
            ("dedup", node_stats.dedup_bytes),
            ("clients", node_stats.client_bytes),
        ];
        self.gauges("memory_bytes", "Memory in use, by part.", "part", parts.map(|(part, bytes)| (part, bytes as f64)));
        for (name, help, counts, usual) in [
            (
                "redis_refused_commands",
                "Redis commands that are unknown or not supported as sent, by name.",
                &node_stats.refused_commands,
                "other",
            ),
            (
                "redis_non_atomic_commands",
                "Redis commands that were too large for a transaction, and have run key by key, by name.",
                &node_stats.non_atomic_commands,
                "exec",
            ),
        ] {
            let mut counts = counts.clone();
            // A sum over the metric is then zero, and not missing.
            counts.entry(usual.to_owned()).or_default();
            let samples = counts.into_iter().map(|(name, count)| (vec![("command", name)], Value::Whole(count)));
            self.add(name, help, Counter, samples);
        }
        let help = "Redis collections that have 80 % of their limit or more, and were written through this node.";
        self.gauge("redis_large_collections", help, node_stats.large_collections as f64);
        self.tables(node_stats);
        self.store(store);
        self.security(node_stats);
    }

    fn tables(&mut self, NodeStats { tables, .. }: &NodeStats) {
        let mut requests = tables.requests.clone();
        // A sum over the metric is then zero, and not missing.
        requests.entry(("GetItem", "none")).or_default();
        let samples = requests.into_iter().map(|((operation, error), count)| {
            (vec![("operation", operation.to_owned()), ("error", error.to_owned())], Value::Whole(count))
        });
        self.add("dynamodb_requests", "Requests of the DynamoDB API, by operation and error.", Counter, samples);
        let help = "The longest time for which this node's indexer has been behind the change feed of a table.";
        self.gauge("dynamodb_index_lag_seconds", help, tables.index_lag_ms as f64 / 1000.0);
        let help =
            "The longest time for which this node has been behind in moving the changes of a bucket to its history.";
        self.gauge("history_lag_seconds", help, tables.history_lag_ms as f64 / 1000.0);
        let help = "The greatest age of the newest instant that `backup follow` has stored of this node's histories.";
        self.gauge("history_backup_age_seconds", help, tables.history_backup_age_ms as f64 / 1000.0);
    }

    fn security(&mut self, NodeStats { auth, tls, .. }: &NodeStats) {
        self.counter(
            "failed_logins",
            "Logins with a wrong password, or a certificate of no user.",
            Value::Whole(auth.failed_logins),
        );
        self.counter(
            "denied_requests",
            "Requests refused for a missing role or an ended login.",
            Value::Whole(auth.denied_requests),
        );
        let failed = Value::Whole(tls.map_or(0, |tls| tls.failed_handshakes));
        self.counter(
            "tls_handshake_failures",
            "Incoming connections with plaintext or a failed TLS handshake.",
            failed,
        );
        if let Some(tls) = tls {
            let expiries = [("node", tls.node_expires as f64), ("ca", tls.ca_expires as f64)];
            self.gauges("certificate_expiry_timestamp_seconds", "When a certificate expires.", "certificate", expiries);
            self.flag(
                "certificate_reload_failing",
                "1 while the TLS files on disk can't be used.",
                tls.is_reload_failing,
            );
        }
    }

    fn store(&mut self, store: &StoreStats) {
        let CommitStats { sizes, writes, syncs } = &store.commits;
        let sizes = Value::histogram(*writes as f64, CommitStats::BOUNDS.map(|bound| bound as f64), sizes);
        self.add("commit_batch_writes", "Writes per group commit.", Histogram, [(Vec::new(), sizes)]);
        self.add(
            "commit_sync_duration_seconds",
            "Duration of the syncs of the write-ahead log.",
            Histogram,
            [(Vec::new(), Value::seconds(syncs))],
        );
        self.flag("rocksdb_write_stalled", "1 while RocksDB delays or stops writes.", store.is_stalled);
        self.gauges(
            "rocksdb_level_files",
            "Tables, by level.",
            "level",
            store.level_files.map(|files| files as f64).into_iter().enumerate(),
        );
        self.gauge(
            "rocksdb_pending_compaction_bytes",
            "Bytes that compactions still have to rewrite.",
            store.pending_compaction_bytes as f64,
        );
        self.gauge("rocksdb_blob_bytes", "Size of the blob files, which hold large records.", store.blob_bytes as f64);
        self.gauge(
            "rocksdb_blob_garbage_bytes",
            "Bytes of blob files that await blob GC.",
            store.blob_garbage_bytes as f64,
        );
    }
}

/// `None` on a system other than Linux.
fn resident_bytes() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"))?;
    Some(kibibytes.trim().parse::<f64>().ok()? * 1024.0)
}
