//! A page of metrics in the text format of Prometheus.

use std::fmt;

use cartwheel::counters::LatencyCounters;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::counters::Label;

#[derive(Debug, Default)]
pub struct Page(Vec<Family>);

#[derive(Debug)]
struct Family {
    name: &'static str,
    help: &'static str,
    kind: MetricType,
    samples: Vec<(Vec<Label>, Value)>,
}

#[derive(Debug)]
pub enum Value {
    Whole(u64),
    Real(f64),
    /// The sum, and each bound with the count since the previous bound. The last bound is `f64::MAX`, and counts the rest.
    Histogram(f64, Vec<(f64, u64)>),
}

impl Value {
    /// `counts` has one more entry than `bounds`.
    pub fn histogram(sum: f64, bounds: impl IntoIterator<Item = f64>, counts: &[u64]) -> Self {
        Self::Histogram(sum, bounds.into_iter().chain([f64::MAX]).zip(counts.iter().copied()).collect())
    }

    pub fn seconds(LatencyCounters { counts, sum }: &LatencyCounters) -> Self {
        Self::histogram(*sum as f64 / 1e6, LatencyCounters::BOUNDS_US.map(|bound| bound as f64 / 1e6), counts)
    }
}

impl Page {
    /// Adds samples. The page prefixes the name with `cartwheel_`, and appends `_total` to a counter's name.
    pub fn add(
        &mut self,
        name: &'static str,
        help: &'static str,
        kind: MetricType,
        samples: impl IntoIterator<Item = (Vec<Label>, Value)>,
    ) {
        match self.0.iter_mut().find(|family| family.name == name) {
            Some(family) => family.samples.extend(samples),
            None => self.0.push(Family { name, help, kind, samples: samples.into_iter().collect() }),
        }
    }

    pub fn into_text(self) -> String {
        let mut registry = Registry::with_prefix("cartwheel");
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        // Encoding fails only on a write error, and writing to a string can't fail.
        let _ = prometheus_text::encode(&mut text, &registry);
        text
    }
}

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Family { name, help, kind, samples } in &self.0 {
            let mut encoder = encoder.encode_descriptor(name, help, None, *kind)?;
            for (labels, value) in samples {
                let mut sample = encoder.encode_family(labels)?;
                match (kind, value) {
                    (MetricType::Counter, Value::Whole(value)) => {
                        sample.encode_counter::<NoLabelSet, _, u64>(value, None)
                    }
                    (MetricType::Counter, Value::Real(value)) => {
                        sample.encode_counter::<NoLabelSet, _, u64>(value, None)
                    }
                    (_, Value::Whole(value)) => sample.encode_gauge(value),
                    (_, Value::Real(value)) => sample.encode_gauge(value),
                    (_, Value::Histogram(sum, buckets)) => {
                        let count = buckets.iter().map(|(_, count)| count).sum();
                        // The encoder adds the bucket +Inf itself.
                        let bounded = &buckets[..buckets.len().saturating_sub(1)];
                        sample.encode_histogram::<NoLabelSet>(*sum, count, bounded, None)
                    }
                }?;
            }
        }
        Ok(())
    }
}

/// The part of a page that describes one node: each sample gets the label `node`.
pub struct NodePage<'a> {
    pub page: &'a mut Page,
    pub node: String,
}

impl NodePage<'_> {
    pub fn add(
        &mut self,
        name: &'static str,
        help: &'static str,
        kind: MetricType,
        samples: impl IntoIterator<Item = (Vec<Label>, Value)>,
    ) {
        let samples =
            samples.into_iter().map(|(labels, value)| ([vec![("node", self.node.clone())], labels].concat(), value));
        self.page.add(name, help, kind, samples);
    }

    pub fn gauge(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.add(name, help, MetricType::Gauge, [(Vec::new(), Value::Real(value))]);
    }

    pub fn flag(&mut self, name: &'static str, help: &'static str, is_set: bool) {
        self.add(name, help, MetricType::Gauge, [(Vec::new(), Value::Whole(is_set.into()))]);
    }

    pub fn counter(&mut self, name: &'static str, help: &'static str, value: Value) {
        self.add(name, help, MetricType::Counter, [(Vec::new(), value)]);
    }

    pub fn gauges<L: ToString>(
        &mut self,
        name: &'static str,
        help: &'static str,
        label: &'static str,
        values: impl IntoIterator<Item = (L, f64)>,
    ) {
        let samples = values.into_iter().map(|(own, value)| (vec![(label, own.to_string())], Value::Real(value)));
        self.add(name, help, MetricType::Gauge, samples);
    }
}
