//! Times as people type them: the one parser for the HTTP API and the command line.

use cartwheel::units::{self, BadUnit};
use chrono::{DateTime, Days, FixedOffset, MappedLocalTime, NaiveDateTime, NaiveTime, TimeZone};

/// A smaller number of milliseconds is before 1974, and probably counts seconds.
const MILLIS_MIN: u64 = 100_000_000_000;

const DATE_AND_TIME: [&str; 2] = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"];

/// A time as it was typed, before a clock or a time zone is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypedTime {
    /// Milliseconds since 1970.
    Exact(u64),
    /// Milliseconds before now.
    Age(u64),
    /// A date and a time without a zone.
    Local(NaiveDateTime),
    /// The last moment with this local time of day.
    OfDay(NaiveTime),
}

/// A text that names no time, or several.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTime {
    #[error("expected a time such as 2027-01-05T14:01:00Z or \"2027-01-05 15:01 +0100\", or an age such as 10m")]
    NoTime,
    #[error("that time is before 1970")]
    Before1970,
    #[error("{0} may count seconds or milliseconds since 1970: write {0}000 for seconds, or {0}s for an age")]
    SecondsOrMillis(u64),
    #[error("the local clocks were changed at that time: add the offset, as in 2027-10-31T02:30:00+02:00")]
    ClocksChanged,
    #[error(transparent)]
    AmbiguousAge(BadUnit),
}

impl std::str::FromStr for TypedTime {
    type Err = BadTime;

    fn from_str(text: &str) -> Result<Self, BadTime> {
        let text = text.trim();
        if let Ok(number) = text.parse() {
            return if number < MILLIS_MIN { Err(BadTime::SecondsOrMillis(number)) } else { Ok(Self::Exact(number)) };
        }
        match units::millis(text.strip_suffix("ago").unwrap_or(text)) {
            Ok(age_ms) => return Ok(Self::Age(age_ms)),
            Err(BadUnit::NoDuration) => {}
            Err(ambiguous) => return Err(BadTime::AmbiguousAge(ambiguous)),
        }
        let text = text.to_uppercase().replace("UTC", "Z").replace("GMT", "Z").replacen('T', " ", 1);
        for format in DATE_AND_TIME {
            if let Ok(time) = DateTime::parse_from_str(&text, &format!("{format} %#z")) {
                return since_1970(time).map(Self::Exact);
            }
            if let Ok(time) = NaiveDateTime::parse_from_str(&text, format) {
                return Ok(Self::Local(time));
            }
        }
        let of_day = NaiveTime::parse_from_str(&text, "%H:%M:%S%.f").or(NaiveTime::parse_from_str(&text, "%H:%M"));
        of_day.map(Self::OfDay).map_err(|_| BadTime::NoTime)
    }
}

impl TypedTime {
    /// The milliseconds since 1970, by the clock and the zone of `now`.
    pub fn resolve<Zone: TimeZone>(self, now: &DateTime<Zone>) -> Result<u64, BadTime> {
        let local = match self {
            Self::Exact(time_ms) => return Ok(time_ms),
            Self::Age(age_ms) => return since_1970(now.fixed_offset())?.checked_sub(age_ms).ok_or(BadTime::Before1970),
            Self::Local(time) => time,
            Self::OfDay(time) => {
                let days = Days::new((time > now.time()).into());
                now.date_naive().checked_sub_days(days).ok_or(BadTime::Before1970)?.and_time(time)
            }
        };
        match now.timezone().from_local_datetime(&local) {
            MappedLocalTime::Single(time) => since_1970(time.fixed_offset()),
            _ => Err(BadTime::ClocksChanged),
        }
    }
}

fn since_1970(time: DateTime<FixedOffset>) -> Result<u64, BadTime> {
    u64::try_from(time.timestamp_millis()).map_err(|_| BadTime::Before1970)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<u64, BadTime> {
        text.parse::<TypedTime>()?.resolve(&DateTime::parse_from_rfc3339("2027-01-05T16:30:00+02:00").unwrap())
    }

    #[test]
    fn every_spelling_of_a_time_gives_that_time() {
        let exact = ["1799157660000", "2027-01-05T14:01:00Z", "2027-01-05 14:01:00 UTC", "2027-01-05t14:01z"];
        let offsets = ["2027-01-05T15:01:00+0100", "2027-01-05 15:01:00 +0100", "2027-01-05 16:01:00+02"];
        let local = ["2027-01-05 16:01", "2027-01-05T16:01:00", "16:01", "29m", "29m ago"];
        for text in exact.into_iter().chain(offsets).chain(local) {
            assert_eq!(parsed(text), Ok(1_799_157_660_000), "{text}");
        }
        assert_eq!(parsed("16:01:00.250"), Ok(1_799_157_660_250));
        assert_eq!(parsed("23:59"), parsed("2027-01-04T21:59:00Z"));
    }

    #[test]
    fn a_text_with_no_reading_or_with_two_is_refused() {
        assert_eq!(parsed("1799157660"), Err(BadTime::SecondsOrMillis(1_799_157_660)));
        assert!(parsed("30M ago").unwrap_err().to_string().contains("30 minutes or 30 months"));
        for text in ["yesterday", "25:00", "100y", "1969-12-31T23:59:59Z", "", "500000000000y", "2027-01-05 14:01 IST"]
        {
            assert!(parsed(text).is_err(), "{text}");
        }
    }
}
