//! Times as an operator writes and reads them.

use cartwheel_http::{BadTime, TypedTime};
use chrono::{DateTime, Days, Local, SecondsFormat, Utc};

/// Parses a time into milliseconds since 1970. A time without a zone, and an age, are by this machine's zone and clock.
pub fn parse(text: &str) -> Result<u64, BadTime> {
    text.parse::<TypedTime>()?.resolve(&Local::now())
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
    fn a_time_is_shown_as_it_is_parsed() {
        assert_eq!(parse(&show(1_799_157_660_007)), Ok(1_799_157_660_007));
    }
}
