//! The parameter `timeout_ms`, which every route of the key-value API takes.

use std::borrow::Cow;

use cartwheel::limits::REQUEST_TIMEOUT_MAX;
use cartwheel::message::client::{ErrorKind, RequestError};
use serde::Deserialize;
use tokio::time::Instant;

use crate::problem::Problem;

pub const TIMEOUT: &str = "timeout_ms";

/// The timeout of a request in milliseconds; zero is the default of its route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Timeout {
    #[serde(default, rename = "timeout_ms")]
    pub ms: u32,
}

impl Timeout {
    pub fn of_query(query: &str) -> Result<Self, Problem> {
        if !query.contains(TIMEOUT) {
            return Ok(Self::default());
        }
        serde_urlencoded::from_str(query)
            .map_err(|error| Problem::bad_request(format!("invalid query: {TIMEOUT} is a whole number: {error}")))
    }

    pub fn or(self, default_ms: u32) -> u32 {
        if self.ms == 0 { default_ms } else { self.ms }
    }

    /// Starts the clock of a request that has several steps. Without a timeout, each step gets the node's default.
    pub fn start(self) -> Deadline {
        Deadline { timeout: self, began: Instant::now() }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    timeout: Timeout,
    began: Instant,
}

impl Deadline {
    /// The timeout of the next step; an error if no time is left for it.
    pub fn next_ms(self) -> Result<u32, RequestError> {
        let ms = self.timeout.ms.min(REQUEST_TIMEOUT_MAX.as_millis() as u32);
        let elapsed_ms = u32::try_from(self.began.elapsed().as_millis()).unwrap_or(u32::MAX);
        if ms > 0 && elapsed_ms >= ms {
            let message = format!("the {ms} ms of {TIMEOUT} were over before this step began: retry it");
            return Err(RequestError::Other { kind: ErrorKind::Retry, message });
        }
        Ok(ms.saturating_sub(elapsed_ms))
    }
}

/// The other parameters of a query.
pub fn without_timeout(query: &str) -> Cow<'_, str> {
    if !query.contains(TIMEOUT) {
        return query.into();
    }
    let mut others = Vec::new();
    for pair in query.split('&') {
        if pair.split('=').next() != Some(TIMEOUT) {
            others.push(pair);
        }
    }
    others.join("&").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_is_taken_out_of_a_query_and_a_bad_one_is_refused() {
        let query = "prefix=timeout_ms&timeout_ms=250&limit=3";
        assert_eq!(Timeout::of_query(query).unwrap().ms, 250);
        assert_eq!(without_timeout(query), "prefix=timeout_ms&limit=3");
        assert_eq!(Timeout::of_query("prefix=timeout_ms").unwrap().ms, 0);
        for bad in ["timeout_ms=2s", "timeout_ms=", "timeout_ms=-1", "timeout_ms=1&timeout_ms=2"] {
            assert_eq!(Timeout::of_query(bad).unwrap_err().status(), 400, "{bad}");
        }
    }
}
