//! The numbers of `INCRBYFLOAT`: the 80-bit floats of x86, with 17 decimals. With 64 bits, 0.1 + 0.2 would not be 0.3.

use bytes::Bytes;
use rustc_apfloat::ieee::X87DoubleExtended;
use rustc_apfloat::{Float as _, Round, Status};

use crate::reply::Failure;

const TEXT_LEN_MAX: usize = 5 * 1024;
const SCALE: u128 = 10_u128.pow(17);

#[derive(Clone, Copy)]
pub(crate) struct Float(X87DoubleExtended);

impl Float {
    /// The work to charge for converting a number to or from this text, which takes quadratic time.
    pub(crate) fn work(text: &[u8]) -> usize {
        text.len().pow(2) / 16
    }

    pub(crate) fn parse(text: &[u8]) -> Result<Self, Failure> {
        Self::of(text).map(Self).ok_or_else(|| "ERR value is not a valid float".into())
    }

    fn of(text: &[u8]) -> Option<X87DoubleExtended> {
        let text = std::str::from_utf8(text).ok().filter(|text| text.len() < TEXT_LEN_MAX)?;
        // The standard parser checks the syntax.
        let rough: f64 = text.parse().ok()?;
        if !text.contains(|digit: char| digit.is_ascii_digit()) {
            return rough.is_infinite().then_some(X87DoubleExtended::INFINITY);
        }
        let parsed = X87DoubleExtended::from_str_r(text, Round::NearestTiesToEven).ok()?;
        (!parsed.status.intersects(Status::OVERFLOW | Status::UNDERFLOW)).then_some(parsed.value)
    }

    pub(crate) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// The sum as text, without an exponent or trailing zeros.
    pub(crate) fn plus(self, other: Self) -> Result<Bytes, Failure> {
        let sum = (self.0 + other.0).value;
        if !sum.is_finite() {
            return Err("ERR increment would produce NaN or Infinity".into());
        }
        // The magnitude is the significand times two to the exponent.
        let (significand, exponent) =
            (u128::from(sum.to_bits() as u64), (sum.to_bits() >> 64 & 0x7fff) as i32 - 16_446);
        let digits = if exponent < 0 {
            fraction(significand, exponent.unsigned_abs())
        } else {
            whole(significand, exponent.unsigned_abs())
        };
        Ok(if sum.is_negative() && digits != "0" { format!("-{digits}") } else { digits }.into())
    }
}

fn fraction(significand: u128, shift: u32) -> String {
    let (scaled, shift) = (significand * SCALE, shift.min(126));
    // Ties round to even.
    let rounded = (scaled + (1 << (shift - 1)) - 1 + (scaled >> shift & 1)) >> shift;
    format!("{}.{:017}", rounded / SCALE, rounded % SCALE).trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn whole(significand: u128, shift: u32) -> String {
    let mut limbs = vec![significand % SCALE, significand / SCALE];
    for shift in std::iter::repeat_n(32, shift as usize / 32).chain([shift % 32]) {
        let mut carry = 0;
        for limb in &mut limbs {
            let shifted = (*limb << shift) + carry;
            (*limb, carry) = (shifted % SCALE, shifted / SCALE);
        }
        limbs.extend((carry > 0).then_some(carry));
    }
    limbs.iter().rev().map(|limb| format!("{limb:017}")).collect::<String>().trim_start_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_have_no_exponent_and_no_binary_noise() {
        let sum = |one: &str, other: &str| Float::parse(one.as_bytes())?.plus(Float::parse(other.as_bytes())?);
        assert_eq!(sum("0.1", "0.2").unwrap(), "0.3");
        assert_eq!(sum("5.0e3", "-5200").unwrap(), "-200");
        assert_eq!(sum("1e25", "0").unwrap(), "10000000000000000000000000");
        assert_eq!(sum("-1e-30", "0").unwrap(), "0");
        assert!(["inf", "nan", " 1", "1e9999", ""].iter().all(|text| sum("1", text).is_err()));
    }
}
