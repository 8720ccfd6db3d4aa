//! Times as an operator writes and reads them.

use std::time::Duration;

use chrono::{
    DateTime, Days, FixedOffset, Local, MappedLocalTime, NaiveDateTime, NaiveTime, SecondsFormat, TimeZone, Utc,
};

const EXPECTED: &str = "expected a time such as 2027-01-05T14:01:00Z, a local time such as \"2027-01-05 14:01\" or 14:01, or an age such as 10m";

/// Parses a time into milliseconds since 1970. A time without a zone, and an age, are by this machine's zone and clock.
pub fn parse(text: &str) -> Result<u64, String> {
    parse_at(text.trim(), &Local::now())
}

fn parse_at<Zone: TimeZone>(text: &str, now: &DateTime<Zone>) -> Result<u64, String> {
    let age = humantime::parse_duration(text.strip_suffix("ago").unwrap_or(text).trim_end());
    let time = match (age, DateTime::parse_from_rfc3339(text)) {
        (_, Ok(time)) => Some(time),
        (Ok(age), _) => return since_1970(now.fixed_offset())?.checked_sub(millis(age)).ok_or_else(before_1970),
        _ => local(text, now)?,
    };
    since_1970(time.ok_or(EXPECTED)?)
}

/// A date with a time, or the last moment with this time of day.
fn local<Zone: TimeZone>(text: &str, now: &DateTime<Zone>) -> Result<Option<DateTime<FixedOffset>>, String> {
    let time = match NaiveTime::parse_from_str(text, "%H:%M:%S%.f").or(NaiveTime::parse_from_str(text, "%H:%M")) {
        Ok(time) => {
            let days = Days::new((time > now.time()).into());
            now.date_naive().checked_sub_days(days).map(|date| date.and_time(time))
        }
        Err(_) => {
            let parse = |format| NaiveDateTime::parse_from_str(&text.replacen('T', " ", 1), format).ok();
            parse("%Y-%m-%d %H:%M:%S%.f").or_else(|| parse("%Y-%m-%d %H:%M"))
        }
    };
    match time.map(|time| now.timezone().from_local_datetime(&time)) {
        None => Ok(None),
        Some(MappedLocalTime::Single(time)) => Ok(Some(time.fixed_offset())),
        Some(_) => {
            Err("the local clocks were changed at that time: add the offset, as in 2027-10-31T02:30:00+02:00"
                .to_owned())
        }
    }
}

fn since_1970(time: DateTime<FixedOffset>) -> Result<u64, String> {
    u64::try_from(time.timestamp_millis()).map_err(|_| before_1970())
}

fn before_1970() -> String {
    "that time is before 1970".to_owned()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A time in milliseconds since 1970, in this machine's zone and with its offset, as [`parse`] takes it.
pub fn show(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(DateTime::<Utc>::from_timestamp_millis);
    time.unwrap_or(DateTime::<Utc>::MAX_UTC - Days::new(2))
        .with_timezone(&Local)
        .to_rfc3339_opts(SecondsFormat::Millis, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_zone_is_local_and_a_time_of_day_is_in_the_past() {
        let now = DateTime::parse_from_rfc3339("2027-01-05T14:30:00+02:00").unwrap();
        let parsed = |text| parse_at(text, &now).unwrap();
        let expected = parsed("2027-01-05T12:01:00Z");
        for text in ["2027-01-05T14:01:00+02:00", "2027-01-05 14:01", "2027-01-05T14:01:00", "14:01", "29m", "29m ago"]
        {
            assert_eq!(parsed(text), expected, "{text}");
        }
        assert_eq!(parsed("14:01:00.250"), expected + 250);
        assert_eq!(parsed("23:59"), parsed("2027-01-04T21:59:00Z"));
        assert_eq!(parsed(&show(expected + 7)), expected + 7);
        for text in ["yesterday", "25:00", "100y", "1969-12-31T23:59:59Z", "", "500000000000y"] {
            assert!(parse_at(text, &now).is_err(), "{text}");
        }
    }
}
