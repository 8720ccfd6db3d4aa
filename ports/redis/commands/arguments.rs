//! The arguments that several commands share.

use std::ops::Range;

use bytes::Bytes;
use cartwheel::consensus::register::parse_integer;

use crate::glob::Glob;
use crate::reply::Failure;

/// Whether an argument is this option, in any case.
pub fn is(argument: &[u8], option: &str) -> bool {
    argument.eq_ignore_ascii_case(option.as_bytes())
}

/// Takes only canonical text, as [`parse_integer`] does.
pub fn integer(text: &[u8]) -> Result<i64, Failure> {
    parse_integer(text).ok_or(Failure::NO_INTEGER)
}

pub(crate) fn sum(total: i64, delta: i64) -> Result<i64, Failure> {
    total.checked_add(delta).ok_or_else(|| "ERR increment or decrement would overflow".into())
}

/// The count of a pop.
pub(crate) fn count_of(text: &[u8]) -> Result<usize, Failure> {
    let count = integer(text).ok().and_then(|count| count.try_into().ok());
    count.ok_or_else(|| "ERR value is out of range, must be positive".into())
}

/// Parses any integer except `i64::MIN`, which can't be negated.
pub(crate) fn signed_count(text: &[u8]) -> Result<i64, Failure> {
    let count = Some(integer(text)?).filter(|count| *count > i64::MIN);
    count.ok_or_else(|| format!("ERR value is out of range, value must between {} and {}", -i64::MAX, i64::MAX).into())
}

/// The indexes from `first` to `last` among `len` items. A negative index counts from the end.
pub(crate) fn index_range(first: i64, last: i64, len: usize) -> Range<usize> {
    let len = len as i64;
    let from_start = |index: i64| if index < 0 { index + len } else { index };
    let end = from_start(last).clamp(-1, len - 1) + 1;
    from_start(first).clamp(0, end) as usize..end as usize
}

/// The start of an argument, for an error.
pub fn printable(argument: &[u8]) -> String {
    String::from_utf8_lossy(&argument[..argument.len().min(128)]).replace(char::is_control, " ")
}

/// The options of `SCAN`, `HSCAN`, `SSCAN` and `ZSCAN`.
#[derive(Debug)]
pub struct ScanOptions {
    pub pattern: Option<Glob>,
    pub count: u32,
    pub of_type: Option<Bytes>,
    pub without_values: bool,
}

impl ScanOptions {
    pub fn cursor(text: &[u8]) -> Result<u64, Failure> {
        std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(|| "ERR invalid cursor".into())
    }

    pub fn parse(command: &str, options: &[Bytes]) -> Result<Self, Failure> {
        let mut parsed = Self { pattern: None, count: 10, of_type: None, without_values: false };
        let mut options = options.iter();
        while let Some(option) = options.next() {
            let mut value = || options.next().ok_or(Failure::SYNTAX);
            match &option.to_ascii_lowercase()[..] {
                b"match" => parsed.pattern = Some(Glob::new(value()?)?),
                b"count" => match integer(value()?)? {
                    count @ 1.. => parsed.count = u32::try_from(count).unwrap_or(u32::MAX),
                    _ => return Err(Failure::SYNTAX),
                },
                b"type" if command == "scan" => parsed.of_type = Some(value()?.clone()),
                b"novalues" if command == "hscan" => parsed.without_values = true,
                b"novalues" => return Err("ERR NOVALUES option can only be used in HSCAN".into()),
                b"noscores" if command == "zscan" => parsed.without_values = true,
                b"noscores" => return Err("ERR NOSCORES option can only be used in ZSCAN".into()),
                _ => return Err(Failure::SYNTAX),
            }
        }
        Ok(parsed)
    }

    pub fn matches(&self, name: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(name))
    }
}
