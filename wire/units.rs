//! Durations and sizes as people type them: the one parser of each, for flags, settings, URLs and HTTP.

use std::time::Duration;

use bytesize::ByteSize;

/// A text that is no duration or size, or that has two readings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadUnit {
    #[error("expected a duration with its unit, such as 500ms, 90s, 30m, 12h or 7d")]
    NoDuration,
    #[error("expected a size, such as 20MB or 10GiB")]
    NoSize,
    #[error("{0}M may mean {0} minutes or {0} months: write {0}m or {0}months")]
    MinutesOrMonths(String),
    #[error("{number}{prefix} may count in powers of 1000 or of 1024: write {number}{prefix}B or {number}{prefix}iB")]
    DecimalOrBinary { number: String, prefix: char },
    #[error("{number}{prefix}b may mean bits or bytes: give bytes, as in {number}{prefix}B")]
    BitsOrBytes { number: String, prefix: char },
}

impl BadUnit {
    /// The two readings of an ambiguous text, and otherwise `expected`, the caller's description of a valid text.
    pub fn or_expected(&self, expected: &str) -> String {
        match self {
            Self::NoDuration | Self::NoSize => expected.to_owned(),
            ambiguous => ambiguous.to_string(),
        }
    }
}

/// Parses a duration such as `1h30m`. The case of a unit does not matter, so `M` alone is ambiguous.
pub fn duration(text: &str) -> Result<Duration, BadUnit> {
    // humantime 2.4 reads `1 30m` as 130 minutes, and panics at a sum of just over `u64::MAX` seconds.
    for number in text.split(|found: char| !found.is_ascii_digit() && !found.is_whitespace()) {
        if number.trim().contains(char::is_whitespace) {
            return Err(BadUnit::NoDuration);
        }
    }
    let lower_case = text.trim().to_lowercase();
    let parsed = std::panic::catch_unwind(|| humantime::parse_duration(&lower_case).ok());
    let duration = parsed.ok().flatten().ok_or(BadUnit::NoDuration)?;
    for (at, _) in text.match_indices('M') {
        let before = text[..at].trim_end();
        let number = &before[before.trim_end_matches(is_of_number).len()..];
        if !number.is_empty() && !text[at + 1..].starts_with(char::is_alphabetic) {
            return Err(BadUnit::MinutesOrMonths(number.to_owned()));
        }
    }
    Ok(duration)
}

/// Like [`duration`], in whole milliseconds.
pub fn millis(text: &str) -> Result<u64, BadUnit> {
    u64::try_from(duration(text)?.as_millis()).map_err(|_| BadUnit::NoDuration)
}

/// Parses a size such as `20MB` or `1.5GiB` into bytes. A number without a unit counts bytes.
pub fn size(text: &str) -> Result<u64, BadUnit> {
    let text = text.trim();
    let ByteSize(bytes) = text.parse().map_err(|_| BadUnit::NoSize)?;
    // The library returns this on overflow.
    if bytes == u64::MAX {
        return Err(BadUnit::NoSize);
    }
    let unit = text.trim_start_matches(is_of_number);
    let number = text[..text.len() - unit.len()].to_owned();
    match Vec::from_iter(unit.trim_start().chars())[..] {
        [prefix] if !prefix.eq_ignore_ascii_case(&'b') => {
            Err(BadUnit::DecimalOrBinary { number, prefix: prefix.to_ascii_uppercase() })
        }
        [prefix, 'b'] if prefix.is_ascii_uppercase() => Err(BadUnit::BitsOrBytes { number, prefix }),
        _ => Ok(bytes),
    }
}

/// Parses bytes per second, with or without `/s`.
pub fn rate(text: &str) -> Result<u64, BadUnit> {
    size(text.trim().trim_end_matches("/s"))
}

fn is_of_number(found: char) -> bool {
    found.is_ascii_digit() || found == '.'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_of_time_has_any_case_but_a_capital_m_alone_is_refused_with_both_readings() {
        for (text, expected) in [("1H", 3_600_000), ("7D", 604_800_000), ("5MS", 5), ("2Min", 120_000)] {
            assert_eq!(millis(text), Ok(expected), "{text}");
        }
        for text in ["30M", "30 M", "1h30M", "30M10s"] {
            let refusal = duration(text).unwrap_err().to_string();
            assert_eq!(refusal, "30M may mean 30 minutes or 30 months: write 30m or 30months", "{text}");
        }
    }

    #[test]
    fn a_split_number_and_an_overflow_are_refused() {
        for text in ["1 30m", "18446744073709551615s 1000ms"] {
            assert_eq!(duration(text), Err(BadUnit::NoDuration), "{text}");
        }
    }

    #[test]
    fn a_size_with_two_readings_is_refused() {
        for (text, bytes) in [("512", 512), ("20MB", 20_000_000), ("20 mb", 20_000_000), ("1.5Ki", 1536), ("7B", 7)] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        assert!(size("512m").unwrap_err().to_string().ends_with("write 512MB or 512MiB"));
        assert!(rate("100Mb/s").unwrap_err().to_string().contains("bits or bytes"));
        for text in ["", "-1", "GB", "99999999999999GiB"] {
            assert_eq!(size(text), Err(BadUnit::NoSize), "{text}");
        }
    }
}
