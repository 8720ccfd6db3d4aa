//! A time to live as text, for the HTTP API and the command line.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use cartwheel::message::client::Expiry;
use cartwheel::units::{self, BadUnit};

const NEVER: &str = "never";

/// A time to live in milliseconds; zero is no expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ttl(pub u64);

#[derive(Debug, thiserror::Error)]
#[error("{}", .0.or_expected("a time to live is `never`, or at least 1ms with its unit, such as 90s, 30m, 12h or 7d"))]
pub struct BadTtl(pub BadUnit);

impl Ttl {
    pub fn expiry(self) -> Expiry {
        if self.0 == 0 { Expiry::Never } else { Expiry::After(self.0) }
    }

    /// The time to live; `None` for no expiry.
    pub fn duration(self) -> Option<Duration> {
        (self.0 > 0).then(|| Duration::from_millis(self.0))
    }
}

impl FromStr for Ttl {
    type Err = BadTtl;

    fn from_str(text: &str) -> Result<Self, BadTtl> {
        if text.trim().eq_ignore_ascii_case(NEVER) {
            return Ok(Self(0));
        }
        match units::millis(text).map_err(BadTtl)? {
            // Zero could mean "at once" as well as "never".
            0 => Err(BadTtl(BadUnit::NoDuration)),
            millis => Ok(Self(millis)),
        }
    }
}

impl fmt::Display for Ttl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.duration() {
            Some(duration) => out.write_str(&humantime::format_duration(duration).to_string().replace(' ', "")),
            None => out.write_str(NEVER),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_to_live_is_printed_as_it_is_parsed() {
        for (text, millis) in [("never", 0), ("250ms", 250), ("1h30m", 5_400_000)] {
            assert_eq!(text.parse::<Ttl>().ok(), Some(Ttl(millis)));
            assert_eq!(Ttl(millis).to_string(), text);
        }
    }

    #[test]
    fn a_time_to_live_without_a_unit_or_under_a_millisecond_is_refused() {
        for text in ["", "30", "0", "0s", "10us", "-1s"] {
            assert!(text.parse::<Ttl>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_python_client_has_the_same_durations() {
        let table = include_str!("../../clients/python/tests/durations.txt");
        for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (text, expected) = line.rsplit_once('\t').unwrap();
            assert_eq!(units::millis(text).ok(), expected.parse().ok(), "{text:?}");
        }
    }
}
