//! Parsers for bounded whole numbers on the command line.

use cartwheel::config::Rule;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be {0}")]
pub struct OutOfBounds(Rule);

/// Accepts numbers within bounds, both included.
pub fn between<T: TryFrom<i64>>(least: i64, most: i64) -> impl Fn(&str) -> Result<T, OutOfBounds> + Clone {
    move |text| {
        let number = text.parse::<i64>().ok();
        let number = number.filter(|number| (least..=most).contains(number));
        number.and_then(|number| T::try_from(number).ok()).ok_or(OutOfBounds(Rule::Between(least, most)))
    }
}

/// Accepts numbers at or above a lower bound.
pub fn from<T: TryFrom<i64>>(least: i64) -> impl Fn(&str) -> Result<T, OutOfBounds> + Clone {
    between(least, i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_outside_its_bounds_is_refused_with_the_bounds() {
        let quorum = between::<u8>(1, 15);
        assert_eq!((quorum("1"), quorum("15")), (Ok(1), Ok(15)));
        for text in ["0", "16", "300", "-1", "1.5", "two", ""] {
            let refusal = quorum(text).unwrap_err().to_string();
            assert_eq!(refusal, "it must be a whole number from 1 to 15", "{text}");
        }
        let refusal = from::<u64>(1)("0").unwrap_err().to_string();
        assert_eq!(refusal, "it must be a whole number from 1");
    }
}
