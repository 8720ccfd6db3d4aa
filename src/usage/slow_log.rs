//! The slowest requests of each minute, in bounded memory.
//!
//! A log of the newest slow requests would be flooded by the victims of an expensive request. A log of the slowest ones
//! would keep a past stall for ever.

use std::collections::VecDeque;
use std::time::Duration;

use crate::auth::{Principal, Users};
use crate::message::Message;
use crate::message::client::{Get, SlowRequest, UserList};
use crate::time::Moment;

const PERIOD: Duration = Duration::from_secs(60);
const PERIODS: u32 = 15;
const REQUESTS_PER_PERIOD: usize = 32;

/// The bytes of a key that the log keeps.
const KEY_LEN_MAX: usize = 128;

#[derive(Debug, Default)]
pub struct SlowLog {
    /// The start of each period, and its slowest requests; the oldest period first.
    periods: VecDeque<(Moment, Vec<SlowRequest>)>,
    logged: u64,
}

impl SlowLog {
    /// Calls `describe` only if the request is among the slowest of its period. Sets the request's id and duration.
    pub fn add(&mut self, now: Moment, duration: Duration, describe: impl FnOnce() -> SlowRequest) {
        if self.periods.back().is_none_or(|(began, _)| now.since(*began) >= PERIOD) {
            self.periods.retain(|(began, _)| is_recent(*began, now));
            self.periods.push_back((now, Vec::new()));
        }
        let Some((_, requests)) = self.periods.back_mut() else { return };
        let duration_us = duration.as_micros() as u64;
        // The slowest request is first.
        let rank = requests.partition_point(|slower| slower.duration_us >= duration_us);
        if rank < REQUESTS_PER_PERIOD {
            requests.truncate(REQUESTS_PER_PERIOD - 1);
            requests.insert(rank, SlowRequest { id: self.logged, duration_us, ..describe() });
            self.logged += 1;
        }
    }

    /// The newest request first.
    pub fn requests(&self, now: Moment) -> Vec<SlowRequest> {
        let recent = self.periods.iter().filter(|(began, _)| is_recent(*began, now));
        let mut requests = Vec::from_iter(recent.flat_map(|(_, requests)| requests).cloned());
        requests.sort_unstable_by_key(|request| std::cmp::Reverse(request.id));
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

    /// Removes what `reader` may not see: the keys of buckets that it may not read, and the identity of other users.
    pub fn redact(requests: &mut [SlowRequest], users: &Users, reader: &Principal) {
        let is_admin = users.authorize(reader, UserList::KIND, None).is_ok();
        for request in requests {
            if users.authorize(reader, Get::KIND, Some(&request.bucket)).is_err() {
                request.key = None;
            }
            let is_own = matches!(reader, Principal::User { name, .. } if request.user.as_ref() == Some(name));
            if !is_admin && !is_own {
                (request.user, request.address) = (None, None);
            }
        }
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
        log.requests(now).iter().map(|request| request.duration_us / 1000).collect()
    }

    #[test]
    fn many_slow_requests_evict_no_slower_one_and_a_stall_hides_no_later_minute() {
        let mut log = SlowLog::default();
        log.add(at(0), Duration::from_millis(900), SlowRequest::default);
        for _ in 0..1000 {
            log.add(at(1), Duration::from_millis(50), SlowRequest::default);
        }
        log.add(at(2), Duration::from_millis(60), SlowRequest::default);
        log.add(at(61), Duration::from_millis(30), SlowRequest::default);
        assert_eq!(durations_ms(&log, at(61)), [&[30, 60][..], &[50; 30], &[900]].concat());
        assert_eq!(durations_ms(&log, at(900)), [30]);
    }

    #[test]
    fn the_log_is_bounded() {
        let mut log = SlowLog::default();
        for second in 0..10_000 {
            log.add(at(second), Duration::from_millis(second), SlowRequest::default);
        }
        assert_eq!(log.periods.len(), PERIODS as usize);
        assert_eq!(log.requests(at(10_000)).len(), PERIODS as usize * REQUESTS_PER_PERIOD);
        assert_eq!(SlowLog::shown_key(&[b'\n'; 5000]), "\\n".repeat(KEY_LEN_MAX) + "…");
    }
}
