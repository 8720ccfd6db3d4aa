//! The metrics by bucket.

use cartwheel::message::client::BucketUsage;
use prometheus_client::metrics::MetricType::{Counter, Gauge};

use super::page::{NodePage, Value};

/// Further buckets share one series, under a name that no bucket can have.
const NAMED_MAX: usize = 100;
const OTHER: &str = "(other)";

impl NodePage<'_> {
    pub fn buckets(&mut self, all: &[BucketUsage]) {
        let (named, others) = all.split_at(all.len().min(NAMED_MAX));
        named.chunks(1).for_each(|one| self.bucket(&one[0].name, one));
        if !others.is_empty() {
            self.bucket(OTHER, others);
        }
    }

    fn bucket(&mut self, name: &str, buckets: &[BucketUsage]) {
        let sample = |label: Option<(&'static str, &str)>, count: fn(&BucketUsage) -> u64| {
            let labels = [("bucket", name)].into_iter().chain(label).map(|(label, value)| (label, value.to_owned()));
            (
                labels.collect(),
                Value::Whole(buckets.iter().map(count).fold(0, u64::saturating_add).min(i64::MAX as u64)),
            )
        };
        let requests =
            [sample(Some(("kind", "read")), |own| own.reads), sample(Some(("kind", "write")), |own| own.writes)];
        self.add("bucket_requests", "Gets, puts and deletes of the node's clients, by bucket.", Counter, requests);
        let errors = [
            sample(Some(("cause", "rate_limit")), |own| own.rate_limited),
            sample(Some(("cause", "quota")), |own| own.over_quota),
            sample(Some(("cause", "other")), |own| own.errors.saturating_sub(own.rate_limited + own.over_quota)),
        ];
        self.add("bucket_errors", "Failed requests except for conflicts, by bucket and cause.", Counter, errors);
        self.add("bucket_keys", "Keys of the whole bucket.", Gauge, [sample(None, |own| own.keys)]);
        self.add("bucket_bytes", "Keys and values of one copy of the bucket.", Gauge, [sample(None, |own| own.bytes)]);
        self.add(
            "bucket_quota_bytes",
            "The quota of the bucket; 0 for none.",
            Gauge,
            [sample(None, |own| own.quota_bytes)],
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::page::Page;

    #[test]
    fn buckets_beyond_the_limit_share_one_series() {
        let usage = |number: usize| BucketUsage { name: number.to_string(), keys: 2, ..BucketUsage::default() };
        let mut page = Page::default();
        NodePage { page: &mut page, node: "node-1".to_owned() }.buckets(&Vec::from_iter((0..NAMED_MAX + 7).map(usage)));
        let text = page.into_text();
        assert_eq!(text.matches("cartwheel_bucket_keys{").count(), NAMED_MAX + 1);
        assert!(text.contains("bucket=\"(other)\"} 14\n"), "{text}");
    }
}
