//! The metrics of nodes in the text format of Prometheus. docs/operating/MONITORING.md describes each.

mod buckets;
mod counters;
mod node_stats;
mod page;

use cartwheel::counters::SiblingCounters;
use cartwheel::message::client::{Counters, CountersDescription, Jobs, RequestError, Status};
use cartwheel::ring::layout::Leases;
use prometheus_client::metrics::MetricType::{Gauge, Histogram};

use self::counters::{METRICS, by_owner};
use self::page::{NodePage, Page, Value};
use crate::call::Call;

pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The wait for the scheduler, the only actor that a scrape needs. Without its reply, the page lacks the jobs.
const JOBS_TIMEOUT_MS: u32 = 1000;

/// The counters of these nodes, with the node as a label.
pub fn counters_as_text(nodes: &[CountersDescription]) -> String {
    let mut page = Page::default();
    for node in nodes {
        NodePage { page: &mut page, node: node.node.to_string() }.counters(node);
    }
    page.into_text()
}

/// All metrics of this node.
pub async fn scrape(call: &Call<'_>) -> Result<String, RequestError> {
    let (counters, status) = (call.ask(&Counters {}).await?, call.ask(&Status {}).await?);
    let jobs = call.gateway.ask(&call.caller, &Jobs {}, JOBS_TIMEOUT_MS).await;
    let mut page = Page::default();
    let mut own = NodePage { page: &mut page, node: counters.node.to_string() };
    own.counters(&counters);
    own.status(&status);
    own.flag("ready", "1 if /health/ready answers 200.", call.gateway.check_ready().is_ok());
    let erased_ms = jobs.as_ref().ok().and_then(|jobs| jobs.erased_before_ms).unwrap_or(0);
    let help = "The time of the last erasure that the node has ended; 0 before the first.";
    own.gauge("erased_before_timestamp_seconds", help, erased_ms as f64 / 1e3);
    own.flag(
        "erasing",
        "1 while the node has not ended the last erasure.",
        jobs.as_ref().is_ok_and(|jobs| jobs.is_erasing),
    );
    own.jobs(&jobs.map(|own| Vec::from_iter(own.all().cloned())).unwrap_or_default());
    own.leases(call.gateway.ring().leases());
    own.node_stats(&call.gateway.node_stats());
    Ok(page.into_text())
}

impl NodePage<'_> {
    fn leases(&mut self, leases: &Leases) {
        let help = "Restores and imports of the cluster that have begun a bulk load, and have not ended it.";
        self.gauge("bulk_loads", help, leases.loads.len() as f64);
        let help = "Backups and exports for which the cluster keeps temporary histories.";
        self.gauge("temporary_history_leases", help, leases.histories.len() as f64);
    }

    fn counters(&mut self, node: &CountersDescription) {
        for metric in METRICS {
            let samples = (metric.samples)(node).into_iter().map(|(labels, value)| (labels, Value::Whole(value)));
            self.add(metric.name, metric.help, metric.kind, samples);
        }
        self.buckets(&node.buckets);
        let ages = by_owner(node, |hints| hints.oldest_ms.unwrap_or(0)).into_iter();
        let ages = ages.map(|(labels, age_ms)| (labels, Value::Real(age_ms as f64 / 1e3)));
        self.add("hints_oldest_age_seconds", "Age of the oldest hint, by owner.", Gauge, ages);
        let SiblingCounters { reads, values } = node.coordinators.siblings;
        let siblings = Value::histogram(values as f64, SiblingCounters::BOUNDS.map(|bound| bound as f64), &reads);
        self.add(
            "read_siblings",
            "Values returned per successful read; more than one means siblings.",
            Histogram,
            [(Vec::new(), siblings)],
        );
        let own = &node.coordinators.latencies;
        let latencies = [("get", &own.get), ("put", &own.put), ("delete", &own.delete)];
        let latencies = latencies.map(|(kind, counters)| (vec![("kind", kind.to_owned())], Value::seconds(counters)));
        self.add(
            "request_duration_seconds",
            "Time from a request's arrival at its shard to its reply.",
            Histogram,
            latencies,
        );
    }
}

#[cfg(test)]
mod tests {
    use cartwheel::counters::{CoordinatorCounters, OutcomeCounters, ReplicaCounters};
    use cartwheel::node::NodeId;
    use cartwheel::store::DiskUsage;

    use super::*;

    fn node(id: u64) -> CountersDescription {
        let mut coordinators = CoordinatorCounters::default();
        coordinators.requests.put.timed_out = 7;
        for values in [0, 1, 3, 100] {
            coordinators.siblings.count(values);
        }
        CountersDescription {
            node: NodeId(id),
            coordinators,
            replicas: ReplicaCounters::default(),
            scrubbed: None,
            slice_clock_origins: 0,
            disk: Some(DiskUsage { data_bytes: 300, free_bytes: 700, reserve_bytes: 100 }),
            lists: OutcomeCounters::default(),
            watches: OutcomeCounters::default(),
            restarts: vec![("hint store".to_owned(), 2)],
            gossip_rounds: 60,
            buckets: Vec::new(),
            hints: Vec::new(),
            peers: Vec::new(),
            transactions: Default::default(),
        }
    }

    #[test]
    fn each_metric_has_one_header_and_the_samples_of_all_nodes() {
        let text = counters_as_text(&[node(1), node(2)]);
        for lines in [
            "# HELP cartwheel_gossip_rounds_total Gossip rounds.\n\
             # TYPE cartwheel_gossip_rounds_total counter\n\
             cartwheel_gossip_rounds_total{node=\"node-1\"} 60\n\
             cartwheel_gossip_rounds_total{node=\"node-2\"} 60\n",
            "cartwheel_requests_total{node=\"node-2\",kind=\"put\",outcome=\"timed_out\"} 7\n",
            "cartwheel_actor_restarts_total{node=\"node-1\",actor=\"hint store\"} 2\n",
            "cartwheel_data_bytes{node=\"node-1\"} 300\n",
            "cartwheel_disk_free_bytes{node=\"node-2\"} 700\n",
            "# TYPE cartwheel_peers gauge\ncartwheel_peers{node=\"node-1\",state=\"up\"} 0\n",
        ] {
            assert!(text.contains(lines), "{lines} in {text}");
        }
        let headers = text.lines().filter(|line| line.starts_with("# TYPE "));
        assert_eq!(headers.count(), METRICS.len() + 3);
    }

    #[test]
    fn the_buckets_of_a_histogram_include_those_below() {
        let text = counters_as_text(&[node(1)]);
        let siblings = text.lines().filter(|line| line.starts_with("cartwheel_read_siblings"));
        let values = siblings.filter_map(|line| line.rsplit(' ').next());
        let buckets = ["1", "2", "2", "3", "3", "3", "3", "3", "4"];
        let (sum, count) = ("104.0", "4");
        assert_eq!(Vec::from_iter(values), [&buckets[..], &[sum, count]].concat());
    }
}
