//! The counters of nodes in the text format of Prometheus.

mod table;

use std::fmt;

use cartwheel::counters::SiblingCounters;
use cartwheel::message::client::CountersDescription;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use table::{Label, METRICS, Metric};

/// The counters of some nodes, with the node as a label.
#[derive(Debug)]
struct Nodes(Vec<CountersDescription>);

/// The counters of these nodes as text.
pub fn as_text(nodes: &[CountersDescription]) -> String {
    let mut registry = Registry::with_prefix("cartwheel");
    registry.register_collector(Box::new(Nodes(nodes.to_vec())));
    let mut text = String::new();
    // Encoding fails only on a write error, and writing to a string can't fail.
    let _ = prometheus_text::encode(&mut text, &registry);
    text
}

impl Collector for Nodes {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for metric in METRICS {
            self.encode_metric(&metric, &mut encoder)?;
        }
        self.encode_siblings(&mut encoder)
    }
}

impl Nodes {
    fn encode_metric(&self, metric: &Metric, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Metric {
            name,
            help,
            kind,
            samples,
        } = metric;
        let mut encoder = encoder.encode_descriptor(name, help, None, *kind)?;
        for node in &self.0 {
            for (mut labels, value) in samples(node) {
                labels.insert(0, label_of(node));
                let mut sample = encoder.encode_family(&labels)?;
                match kind {
                    MetricType::Counter => {
                        sample.encode_counter::<NoLabelSet, _, u64>(&value, None)?
                    }
                    _ => sample.encode_gauge(&value)?,
                }
            }
        }
        Ok(())
    }

    fn encode_siblings(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Values returned per successful read; more than one means siblings.";
        let kind = MetricType::Histogram;
        let mut encoder = encoder.encode_descriptor("read_siblings", help, None, kind)?;
        for node in &self.0 {
            let SiblingCounters { reads, values } = node.coordinators.siblings;
            let bounds = SiblingCounters::BOUNDS.map(|bound| bound as f64);
            let buckets: Vec<_> = bounds.into_iter().zip(reads).collect();
            let (sum, count) = (values as f64, reads.iter().sum());
            let labels = [label_of(node)];
            let mut sample = encoder.encode_family(&labels)?;
            sample.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
        }
        Ok(())
    }
}

fn label_of(node: &CountersDescription) -> Label {
    ("node", node.node.to_string())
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
            disk: Some(DiskUsage {
                data_bytes: 300,
                free_bytes: 700,
                reserve_bytes: 100,
            }),
            lists: OutcomeCounters::default(),
            restarts: vec![("hint store".to_owned(), 2)],
            gossip_rounds: 60,
            hints: Vec::new(),
            peers: Vec::new(),
        }
    }

    #[test]
    fn each_metric_has_one_header_and_the_samples_of_all_nodes() {
        let text = as_text(&[node(1), node(2)]);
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
        assert_eq!(headers.count(), METRICS.len() + 1);
    }

    #[test]
    fn the_buckets_of_a_histogram_include_those_below() {
        let text = as_text(&[node(1)]);
        let siblings = text
            .lines()
            .filter(|line| line.starts_with("cartwheel_read_siblings"));
        let values = siblings.filter_map(|line| line.rsplit(' ').next());
        let buckets = ["1", "2", "2", "3", "3", "3", "3", "3", "4"];
        let (sum, count) = ("104.0", "4");
        assert_eq!(
            Vec::from_iter(values),
            [&buckets[..], &[sum, count]].concat()
        );
    }
}
