//! The score of a member of a sorted set: a 64-bit float that is no NaN.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::reply::{Failure, Reply};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Score(pub f64);

impl Score {
    /// Refuses a number that overflows or underflows, as Redis does.
    pub(crate) fn parse(text: &[u8]) -> Result<Self, Failure> {
        let significand = text.split(|byte| byte.eq_ignore_ascii_case(&b'e')).next().unwrap_or_default();
        let is_nonzero = significand.iter().any(|byte| matches!(byte, b'1'..=b'9'));
        match Self::rounded(text) {
            Some(Self(score)) if !is_nonzero || score.is_finite() && score != 0.0 => Ok(Self(score)),
            _ => Err("ERR value is not a valid float".into()),
        }
    }

    pub(crate) fn rounded(text: &[u8]) -> Option<Self> {
        let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
        (!number.is_nan()).then_some(Self(number))
    }

    /// Bytes that another client has stored count as 0.
    pub(crate) fn of_stored(stored: &[u8]) -> Self {
        let number = stored.try_into().map_or(0.0, f64::from_be_bytes);
        Self(if number.is_nan() { 0.0 } else { number })
    }

    /// Eight bytes, big-endian. Adding zero turns -0 into 0.
    pub(crate) fn stored(self) -> Bytes {
        Bytes::copy_from_slice(&(self.0 + 0.0).to_be_bytes())
    }

    pub(crate) fn text(self) -> Bytes {
        double_text(self.0).into()
    }

    pub(crate) fn reply(self) -> Reply {
        Reply::Double(double_text(self.0))
    }
}

impl Eq for Score {}

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal)
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The shortest text that reads back as `number`, with an exponent where Redis has one.
pub fn double_text(number: f64) -> String {
    if number.is_nan() {
        return "nan".to_owned();
    }
    if number.is_infinite() || number == 0.0 {
        return number.to_string();
    }
    if number.fract() == 0.0 && number.abs() <= (i64::MAX / 2) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let (significand, exponent) = scientific.split_once('e').unwrap_or_default();
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let decimals = significand.bytes().filter(u8::is_ascii_digit).count() as i32 - 1 - exponent;
    let is_plain = if decimals <= 0 { decimals >= -7 } else { decimals < 7 || exponent.abs() < 4 };
    if is_plain { number.to_string() } else { format!("{significand}e{exponent:+}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_score_reads_back_in_the_form_that_valkey_gives() {
        for text in ["0.1", "-inf", "4.7e+18", "12345678901234567000", "0.000001", "1e-7", "0.0012345678", "5e-324"] {
            assert_eq!(Score::parse(text.as_bytes()).unwrap().text(), text);
        }
        assert!(["1e400", "1e-400", "nan", "", " 1"].iter().all(|text| Score::parse(text.as_bytes()).is_err()));
    }
}
