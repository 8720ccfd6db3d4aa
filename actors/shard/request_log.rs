//! The slow log of this node, and the latencies of the pages that it serves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::usage::{Identities, SlowLog};
use cartwheel::counters::LatencyCounters;
use cartwheel::limits::BUCKET_NAME_LEN_MAX;
use cartwheel::message::client::{SlowRequest, SlowRequestsDescription};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;

use crate::runtime::{Account, Clock, Locked, Snapshot, Traced};

pub struct RequestLog {
    clock: Arc<dyn Clock>,
    ring: Snapshot<Ring>,
    pub(crate) slow_after: Duration,
    slow: Locked<SlowLog>,
    /// By the kind of the page: `query`, `scan` or `list`.
    pub(crate) pages: Locked<BTreeMap<&'static str, LatencyCounters>>,
}

impl RequestLog {
    pub fn new(clock: Arc<dyn Clock>, ring: Snapshot<Ring>, slow_after: Duration) -> Self {
        Self { clock, ring, slow_after, slow: Locked::default(), pages: Locked::default() }
    }

    pub(crate) fn is_slow(&self, duration: Duration) -> bool {
        duration > self.slow_after
    }

    /// Logs a request that has ended, if it was slow and has used data. `client` is the account of its connection.
    pub(crate) fn add(&self, port: &str, operation: impl FnOnce() -> String, client: &Account, traced: Traced) {
        let now = self.clock.now();
        let duration = now.since(traced.began) + Duration::from_micros(traced.costs.queue_us);
        if self.is_slow(duration)
            && let Some((bucket, key)) = traced.subject
        {
            self.slow.lock().add(now, duration, || {
                let request = SlowRequest {
                    time_ms: self.clock.wall().0,
                    port: port.to_owned(),
                    operation: operation(),
                    user: client.user().map(str::to_owned),
                    address: client.address().map(|address| address.to_string()),
                    // A request may name a bucket that does not exist, at any length.
                    bucket: bucket.chars().take(BUCKET_NAME_LEN_MAX).flat_map(char::escape_debug).collect(),
                    key: key.map(|key| SlowLog::shown_key(&key)),
                    costs: traced.costs,
                    ..SlowRequest::default()
                };
                let identities = Identities::of(&request, &self.ring.read());
                (request, identities)
            });
        }
    }

    /// With all keys and users: see [`cartwheel::cluster::auth::redact`].
    pub(crate) fn describe(&self, now: Moment) -> SlowRequestsDescription {
        let slow_after_ms = self.slow_after.as_millis() as u64;
        let mut requests = Vec::new();
        for (mut request, identities) in self.slow.lock().requests(now) {
            identities.disown(&mut request, &self.ring.read());
            requests.push(request);
        }
        SlowRequestsDescription { slow_after_ms, requests }
    }
}
