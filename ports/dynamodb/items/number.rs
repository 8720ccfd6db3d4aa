//! Decimal numbers of 38 digits, which a `u128` holds exactly.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use crate::invalid::{Invalid, echo};

const MAX_DIGITS: u32 = 38;
/// The range of the power of ten of the first digit.
const MIN_MAGNITUDE: i64 = -130;
const MAX_MAGNITUDE: i64 = 125;

/// Zero, or of a magnitude from 1e-130 to below 1e126.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Number {
    /// Without trailing zeros, so that equal numbers have equal fields.
    coefficient: u128,
    exponent: i16,
    is_negative: bool,
}

fn too_precise() -> Invalid {
    Invalid::new("Attempting to store more than 38 significant digits in a Number")
}

fn shifted(coefficient: u128, places: u32) -> Option<u128> {
    coefficient.checked_mul(10u128.checked_pow(places)?)
}

impl Number {
    fn new(is_negative: bool, mut coefficient: u128, mut exponent: i64) -> Result<Self, Invalid> {
        if coefficient == 0 {
            return Ok(Self::default());
        }
        while coefficient.is_multiple_of(10) {
            coefficient /= 10;
            exponent = exponent.saturating_add(1);
        }
        if coefficient.ilog10() >= MAX_DIGITS {
            return Err(too_precise());
        }
        let (problem, relation) = match exponent.saturating_add(coefficient.ilog10().into()) {
            MIN_MAGNITUDE..=MAX_MAGNITUDE => return Ok(Self { coefficient, exponent: exponent as i16, is_negative }),
            ..MIN_MAGNITUDE => ("underflow", "smaller"),
            _ => ("overflow", "larger"),
        };
        Err(Invalid::new(format!(
            "Number {problem}. Attempting to store a number with magnitude {relation} than supported range"
        )))
    }

    fn digits(&self) -> u32 {
        self.coefficient.checked_ilog10().map_or(0, |logarithm| logarithm + 1)
    }

    /// The position of the decimal point, counted from before the first digit.
    fn point(&self) -> i64 {
        i64::from(self.digits()) + i64::from(self.exponent)
    }

    /// 1 below zero, 2 for zero, and 3 above.
    fn sign_byte(&self) -> u8 {
        if self.is_negative { 1 } else { 2 + u8::from(self.coefficient != 0) }
    }

    pub fn negated(self) -> Self {
        Self { is_negative: !self.is_negative && self.coefficient != 0, ..self }
    }

    /// Never rounds: fails if the sum has over 38 digits, or is out of range.
    pub fn plus(self, other: Self) -> Result<Self, Invalid> {
        if self.coefficient == 0 {
            return Ok(other);
        }
        if other.coefficient == 0 {
            return Ok(self);
        }
        if self.exponent < other.exponent {
            return other.plus(self);
        }
        // After a shift, the sum ends in a digit other than zero, so an overflow means that it has too many digits.
        let own = shifted(self.coefficient, self.exponent.abs_diff(other.exponent).into()).ok_or_else(too_precise)?;
        let sum = if self.is_negative == other.is_negative {
            own.checked_add(other.coefficient).ok_or_else(too_precise)?
        } else {
            own.abs_diff(other.coefficient)
        };
        let larger = if own > other.coefficient { self } else { other };
        Self::new(larger.is_negative, sum, other.exponent.into())
    }

    /// `None` if the number is negative or too large.
    pub fn floor_u64(&self) -> Option<u64> {
        if self.is_negative {
            return None;
        }
        let places = self.exponent.unsigned_abs().into();
        let whole = if self.exponent >= 0 {
            shifted(self.coefficient, places)?
        } else {
            self.coefficient / 10u128.saturating_pow(places)
        };
        whole.try_into().ok()
    }

    /// The bytes that it adds to the size of an item.
    pub fn size(&self) -> usize {
        let whole = self.point().clamp(0, self.digits().into()) as usize;
        1 + usize::from(self.is_negative) + whole.div_ceil(2) + (self.digits() as usize - whole).div_ceil(2)
    }

    /// An order-preserving, prefix-free encoding of at most 22 bytes.
    pub fn key_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(22);
        bytes.push(self.sign_byte());
        if self.coefficient == 0 {
            return bytes;
        }
        let mask = if self.is_negative { 0xff } else { 0 };
        bytes.push((self.point() - 1 - MIN_MAGNITUDE) as u8 ^ mask);
        for pair in self.coefficient.to_string().as_bytes().chunks(2) {
            bytes.push(((pair[0] - b'0') * 10 + (pair.get(1).unwrap_or(&b'0') - b'0') + 1) ^ mask);
        }
        bytes.push(mask);
        bytes
    }

    /// The inverse of [`Self::key_bytes`].
    pub fn from_key_bytes(bytes: &[u8]) -> Option<Self> {
        let [sign, point, pairs @ .., _] = bytes else {
            return (bytes == [2]).then(Self::default);
        };
        let mask = if *sign == 1 { 0xff } else { 0 };
        let mut coefficient = 0u128;
        for pair in pairs {
            coefficient = coefficient.checked_mul(100)?.checked_add((pair ^ mask).checked_sub(1)?.into())?;
        }
        let point = i64::from(point ^ mask) + 1 + MIN_MAGNITUDE;
        Self::new(*sign == 1, coefficient, point - 2 * pairs.len() as i64).ok()
    }
}

impl From<u64> for Number {
    fn from(integer: u64) -> Self {
        Self::new(false, integer.into(), 0).unwrap_or_default()
    }
}

impl FromStr for Number {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let no_number =
            || Invalid::new(format!("The parameter cannot be converted to a numeric value: {}", echo(text)));
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i64 = exponent.parse().map_err(|_| no_number())?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = whole.bytes().chain(fraction.bytes());
        let length = whole.len() + fraction.len();
        if length == 0 || !digits.clone().all(|digit| digit.is_ascii_digit()) {
            return Err(no_number());
        }
        let zeros = digits.clone().rev().take_while(|digit| *digit == b'0').count();
        let mut coefficient = 0u128;
        for digit in digits.take(length - zeros) {
            coefficient = coefficient.saturating_mul(10).checked_add((digit - b'0').into()).ok_or_else(too_precise)?;
        }
        Self::new(text.starts_with('-'), coefficient, exponent.saturating_add(zeros as i64 - fraction.len() as i64))
    }
}

/// Without an exponent, as DynamoDB replies. The alternate form has one in place of over 15 zeros.
impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let Self { coefficient, exponent, is_negative } = *self;
        let sign = if is_negative { "-" } else { "" };
        let places = usize::from(exponent.unsigned_abs());
        if formatter.alternate() && (exponent > 15 || self.point() < -15) {
            write!(formatter, "{sign}{coefficient}E{exponent}")
        } else if exponent >= 0 {
            write!(formatter, "{sign}{coefficient}{:0<places$}", "")
        } else {
            let unit = 10u128.saturating_pow(places as u32);
            write!(formatter, "{sign}{}.{:0>places$}", coefficient / unit, coefficient % unit)
        }
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        let magnitude = |number: &Self| (number.point(), shifted(number.coefficient, MAX_DIGITS - number.digits()));
        let order = magnitude(self).cmp(&magnitude(other));
        self.sign_byte().cmp(&other.sign_byte()).then(if self.is_negative { order.reverse() } else { order })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
