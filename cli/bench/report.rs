//! Report of a run.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::bucket::Bucket as Policy;
use cartwheel::ring::quorum::QuorumKind;
use cartwheel_client::RequestCounts;
use serde::Serialize;

use super::intervals::Second;
use super::latencies::{Latencies, shown};
use super::recorder::Recorder;
use super::workload::Workload;
use crate::output;

/// Parameters and results of a run.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The version of this program, and the distinct versions of the nodes.
    pub version: &'static str,
    pub node_versions: Vec<String>,
    pub workload: &'static str,
    pub bucket: String,
    pub n: u8,
    pub r: QuorumKind,
    pub w: QuorumKind,
    pub nodes: usize,
    pub value_size: usize,
    pub keys: u64,
    pub names: Option<String>,
    pub threads: u32,
    pub connections: u32,
    pub depth: u32,
    /// Requested operations per second, in an open loop.
    pub rate: Option<f64>,
    /// Whether requests went straight to an owner of their key.
    pub direct: bool,
    pub zipf: Option<f64>,
    pub timeout_ms: u32,
    pub seconds: f64,
    /// Whether Ctrl-C has ended the run early.
    pub is_interrupted: bool,
    pub operations: u64,
    pub operations_per_second: f64,
    /// The latencies are those of successful operations, and `None` without any.
    pub p50_ms: Option<f64>,
    pub p90_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub p999_ms: Option<f64>,
    pub p9999_ms: Option<f64>,
    pub max_ms: Option<f64>,
    /// The latencies of each kind of operation in a mixed workload.
    pub by_operation: BTreeMap<&'static str, OperationReport>,
    pub errors: u64,
    pub errors_by_kind: BTreeMap<String, u64>,
    /// First attempts and retries, without hedges and pings.
    pub requests: u64,
    pub hedges: u64,
    pub pings: u64,
    pub client_cpu_us_per_op: Option<f64>,
    /// CPU time of all nodes per operation; `None` if a node stopped or was restarted during the run.
    pub server_cpu_us_per_op: Option<f64>,
    pub durability: &'static str,
    pub file_system: String,
    pub each_second: Vec<Second>,
}

#[derive(Debug, Serialize)]
pub struct OperationReport {
    pub operations: u64,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub p999_ms: Option<f64>,
}

/// Measurements other than latencies and errors.
#[derive(Default)]
pub struct Measured {
    pub elapsed: Duration,
    pub is_interrupted: bool,
    pub each_second: Vec<Second>,
    pub timeout_ms: u32,
    pub node_versions: Vec<String>,
    pub nodes: usize,
    pub sent: RequestCounts,
    pub client_cpu_us: u64,
    pub server_cpu_us: Option<u64>,
    pub file_systems: Vec<String>,
}

impl Report {
    pub fn new(workload: &Workload, policy: &Policy, recorder: &Recorder, measured: Measured) -> Self {
        let latencies = recorder.all();
        let operations = latencies.count();
        let by_operation = recorder.by_operation().iter().map(|(kind, some)| (kind.name(), some.into()));
        let seconds = measured.elapsed.as_secs_f64();
        Self {
            version: env!("CARGO_PKG_VERSION"),
            node_versions: measured.node_versions,
            names: workload.names.clone(),
            threads: workload.threads,
            timeout_ms: measured.timeout_ms,
            is_interrupted: measured.is_interrupted,
            each_second: measured.each_second,
            workload: workload.mix.name,
            bucket: workload.bucket.clone(),
            n: policy.n,
            r: policy.r,
            w: policy.w,
            nodes: measured.nodes,
            value_size: workload.values.len(),
            keys: workload.keys,
            connections: workload.connections,
            depth: workload.depth,
            rate: workload.rate,
            direct: workload.direct,
            zipf: workload.zipf,
            seconds: rounded(seconds),
            operations,
            operations_per_second: rounded(to_float(operations) / seconds),
            p50_ms: latencies.percentile_ms(50.0),
            p90_ms: latencies.percentile_ms(90.0),
            p99_ms: latencies.percentile_ms(99.0),
            p999_ms: latencies.percentile_ms(99.9),
            p9999_ms: latencies.percentile_ms(99.99),
            max_ms: latencies.max_ms(),
            by_operation: by_operation.collect(),
            errors: recorder.errors(),
            errors_by_kind: recorder.errors_by_kind().clone(),
            requests: measured.sent.requests,
            hedges: measured.sent.hedges,
            pings: measured.sent.pings,
            client_cpu_us_per_op: per(measured.client_cpu_us, operations),
            server_cpu_us_per_op: measured.server_cpu_us.and_then(|spent| per(spent, operations)),
            durability: output::durability(policy.durability),
            file_system: measured.file_systems.join(", "),
        }
    }

    pub fn as_text(&self) -> String {
        let mut table = output::table(&["figure", "value"]);
        table.add_row(["operations/s", &format!("{:.0}", self.operations_per_second)]);
        for (name, latency) in [
            ("p50 ms", self.p50_ms),
            ("p90 ms", self.p90_ms),
            ("p99 ms", self.p99_ms),
            ("p99.9 ms", self.p999_ms),
            ("p99.99 ms", self.p9999_ms),
            ("max ms", self.max_ms),
        ] {
            table.add_row([name, &shown(latency)]);
        }
        if self.by_operation.len() > 1 {
            for (kind, part) in &self.by_operation {
                let figures = [part.p50_ms, part.p99_ms, part.p999_ms].map(shown).join(" / ");
                table.add_row([format!("  {kind}: p50 / p99 / p99.9 ms"), figures]);
            }
        }
        if let Some(client) = self.client_cpu_us_per_op {
            table.add_row(["client cpu µs/op", &client.to_string()]);
            let server = match self.server_cpu_us_per_op {
                Some(server) => server.to_string(),
                None => "unknown: a node stopped or restarted".to_owned(),
            };
            table.add_row(["server cpu µs/op", &server]);
        }
        table.add_row(["requests / hedges / pings", &format!("{} / {} / {}", self.requests, self.hedges, self.pings)]);
        table.add_row(["errors", &self.errors.to_string()]);
        for (kind, count) in &self.errors_by_kind {
            table.add_row([format!("  {kind}"), count.to_string()]);
        }
        format!("{}\n{table}", self.title())
    }

    fn title(&self) -> String {
        let Self { workload, value_size, keys, bucket, connections, depth, threads, .. } = self;
        let interrupted = if self.is_interrupted { " until Ctrl-C" } else { "" };
        let direct = if self.direct { " to the owners" } else { "" };
        let rate = self.rate.map(|rate| format!(" at {rate}/s"));
        let zipf = self.zipf.map(|theta| format!(" (zipf {theta})"));
        format!(
            "{workload} of {value_size} bytes, {keys} keys{} in the bucket {bucket}, \
             {connections} connections × {depth} on {threads} threads{direct}{} for {:.1} s{interrupted}; {} nodes, n={} r={} w={}, {} on {}",
            zipf.unwrap_or_default(),
            rate.unwrap_or_default(),
            self.seconds,
            self.nodes,
            self.n,
            self.r,
            self.w,
            self.durability,
            self.file_system,
        )
    }
}

impl From<&Latencies> for OperationReport {
    fn from(latencies: &Latencies) -> Self {
        Self {
            operations: latencies.count(),
            p50_ms: latencies.percentile_ms(50.0),
            p99_ms: latencies.percentile_ms(99.0),
            p999_ms: latencies.percentile_ms(99.9),
        }
    }
}

fn per(micros: u64, operations: u64) -> Option<f64> {
    (operations > 0).then(|| rounded(to_float(micros) / to_float(operations)))
}

#[expect(clippy::cast_precision_loss, reason = "a count far below 2^52")]
fn to_float(count: u64) -> f64 {
    count as f64
}

/// Rounds to hundredths: further digits are noise.
fn rounded(figure: f64) -> f64 {
    (figure * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::super::mix::{Operation, WorkloadKind};
    use super::super::workload::Values;
    use super::*;

    fn workload() -> Workload {
        Workload {
            mix: WorkloadKind::Get.into(),
            bucket: "default".to_owned(),
            keys: 10,
            names: None,
            threads: 1,
            connections: 2,
            depth: 3,
            length: Duration::from_secs(2),
            rate: None,
            direct: false,
            cleanup: crate::bench::workload::Cleanup::Nothing,
            zipf: Some(0.99),
            values: Values::new(100),
        }
    }

    #[test]
    fn the_json_names_that_scripts_rely_on_are_stable() {
        let workload = workload();
        let mut recorder = Recorder::default();
        for _ in 0..100 {
            recorder.succeeded(Operation::Get, Duration::from_millis(2));
        }
        recorder.failed("NotFound".to_owned());
        let measured = Measured {
            elapsed: Duration::from_secs(2),
            nodes: 3,
            client_cpu_us: 500,
            server_cpu_us: Some(1250),
            sent: RequestCounts { requests: 101, hedges: 1, pings: 2 },
            file_systems: vec!["ext4".to_owned()],
            ..Measured::default()
        };
        let policy = Policy::default_bucket(3);
        let report = Report::new(&workload, &policy, &recorder, measured);
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["operations_per_second"], 50.0);
        assert_eq!(json["errors"], 1);
        assert_eq!(json["errors_by_kind"]["NotFound"], 1);
        assert_eq!(json["client_cpu_us_per_op"], 5.0);
        assert_eq!(json["server_cpu_us_per_op"], 12.5);
        assert_eq!((&json["durability"], &json["file_system"]), (&"synced".into(), &"ext4".into()));
        for name in ["p50_ms", "p99_ms", "p999_ms", "p9999_ms"] {
            let latency = json[name].as_f64().unwrap();
            assert!((1.99..2.01).contains(&latency), "{name}: {latency}");
        }
        assert_eq!((&json["zipf"], &json["bucket"]), (&0.99.into(), &"default".into()));
        let text = report.as_text();
        assert!(text.contains("101 / 1 / 2"), "{text}");
        assert!(text.contains("server cpu µs/op"), "{text}");
        assert!(text.contains("10 keys (zipf 0.99) in the bucket default"), "{text}");
    }

    #[test]
    fn the_cpu_time_of_the_nodes_is_unknown_if_one_stopped() {
        let mut recorder = Recorder::default();
        recorder.succeeded(Operation::Get, Duration::from_millis(2));
        let measured = Measured {
            elapsed: Duration::from_secs(2),
            nodes: 3,
            client_cpu_us: 500,
            server_cpu_us: None,
            sent: RequestCounts::default(),
            file_systems: Vec::new(),
            ..Measured::default()
        };
        let policy = Policy::default_bucket(3);
        let report = Report::new(&workload(), &policy, &recorder, measured);
        let json = serde_json::to_value(&report).unwrap();
        assert!(json["server_cpu_us_per_op"].is_null());
        assert!(report.as_text().contains("a node stopped"));
    }
}
