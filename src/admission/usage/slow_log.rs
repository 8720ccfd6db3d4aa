//! The slowest requests of each minute, in bounded memory.
//!
//! A log of the newest slow requests would be flooded by the victims of an expensive request. A log of the slowest ones
//! would keep a past stall for ever.

use std::collections::VecDeque;
use std::time::Duration;

use crate::key::BucketId;
use crate::message::client::SlowRequest;
use crate::ring::Ring;
use crate::time::Moment;

const PERIOD: Duration = Duration::from_secs(60);
const PERIODS: u32 = 15;
const REQUESTS_PER_PERIOD: usize = 32;

/// The bytes of a key that the log keeps.
const KEY_LEN_MAX: usize = 128;

/// What the names in a request have stood for: a later bucket or user may have the same name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identities {
    bucket: Option<BucketId>,
    /// The revision of the user's login.
    user: Option<u32>,
}

impl Identities {
    pub fn of(request: &SlowRequest, ring: &Ring) -> Self {
        let user = request.user.as_ref().and_then(|name| ring.users().get(name));
        Self { bucket: ring.bucket(&request.bucket).ok().map(|bucket| bucket.id), user: user.map(|user| user.since) }
    }

    /// Makes sure that the namesake of a deleted bucket or user is not shown the request as its own.
    pub fn disown(self, request: &mut SlowRequest, ring: &Ring) {
        let now = Self::of(request, ring);
        if now.bucket != self.bucket {
            request.key = None;
        }
        if let Some(user) = &mut request.user
            && now.user != self.user
        {
            // No user's name has parentheses.
            user.push_str(" (earlier login)");
        }
    }
}

#[derive(Debug, Default)]
pub struct SlowLog {
    /// The start of each period, and its slowest requests; the oldest period first.
    periods: VecDeque<(Moment, Vec<(SlowRequest, Identities)>)>,
    logged: u64,
}

impl SlowLog {
    /// Calls `describe` only if the request is among the slowest of its period. Sets the request's id and duration.
    pub fn add(&mut self, now: Moment, duration: Duration, describe: impl FnOnce() -> (SlowRequest, Identities)) {
        if self.periods.back().is_none_or(|(began, _)| now.since(*began) >= PERIOD) {
            self.periods.retain(|(began, _)| is_recent(*began, now));
            self.periods.push_back((now, Vec::new()));
        }
        let Some((_, requests)) = self.periods.back_mut() else { return };
        let duration_us = duration.as_micros() as u64;
        // The slowest request is first.
        let rank = requests.partition_point(|(slower, _)| slower.duration_us >= duration_us);
        if rank < REQUESTS_PER_PERIOD {
            requests.truncate(REQUESTS_PER_PERIOD - 1);
            let (request, identities) = describe();
            requests.insert(rank, (SlowRequest { id: self.logged, duration_us, ..request }, identities));
            self.logged += 1;
        }
    }

    /// The newest request first.
    pub fn requests(&self, now: Moment) -> Vec<(SlowRequest, Identities)> {
        let recent = self.periods.iter().filter(|(began, _)| is_recent(*began, now));
        let mut requests = Vec::from_iter(recent.flat_map(|(_, requests)| requests).cloned());
        requests.sort_unstable_by_key(|(request, _)| std::cmp::Reverse(request.id));
        requests
    }

    /// A key as the log has it: printable UTF-8 as it is, and anything else escaped.
    pub fn shown_key(key: &[u8]) -> String {
        let kept = &key[..key.len().min(KEY_LEN_MAX)];
        let mut shown = cartwheel_wire::text::readable(kept);
        if kept.len() < key.len() {
            shown.push('…');
        }
        shown
    }
}

fn is_recent(began: Moment, now: Moment) -> bool {
    now.since(began) < PERIOD * PERIODS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    fn durations_ms(log: &SlowLog, now: Moment) -> Vec<u64> {
        log.requests(now).iter().map(|(request, _)| request.duration_us / 1000).collect()
    }

    #[test]
    fn many_slow_requests_evict_no_slower_one_and_a_stall_hides_no_later_minute() {
        let mut log = SlowLog::default();
        log.add(at(0), Duration::from_millis(900), Default::default);
        for _ in 0..1000 {
            log.add(at(1), Duration::from_millis(50), Default::default);
        }
        log.add(at(2), Duration::from_millis(60), Default::default);
        log.add(at(61), Duration::from_millis(30), Default::default);
        assert_eq!(durations_ms(&log, at(61)), [&[30, 60][..], &[50; 30], &[900]].concat());
        assert_eq!(durations_ms(&log, at(900)), [30]);
    }

    #[test]
    fn the_log_is_bounded() {
        let mut log = SlowLog::default();
        for second in 0..10_000 {
            log.add(at(second), Duration::from_millis(second), Default::default);
        }
        assert_eq!(log.periods.len(), PERIODS as usize);
        assert_eq!(log.requests(at(10_000)).len(), PERIODS as usize * REQUESTS_PER_PERIOD);
        assert_eq!(SlowLog::shown_key(&[b'\n'; 5000]), "\\n".repeat(KEY_LEN_MAX) + "…");
    }
}
