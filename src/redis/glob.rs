//! The patterns of `KEYS`, `SCAN` and `PSUBSCRIBE`: `*`, `?`, `[a-z]`, `[^a]` and `\`, on bytes.

use super::reply::Failure;

/// A match takes up to the product of the lengths of pattern and text.
const LEN_MAX: usize = 1024;

#[derive(Clone, Debug)]
pub struct Glob(Vec<Token>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    Star,
    /// One byte within these ranges, or with `true` outside of them.
    Byte(Vec<(u8, u8)>, bool),
}

impl Glob {
    pub fn new(mut pattern: &[u8]) -> Result<Self, Failure> {
        if pattern.len() > LEN_MAX {
            return Err(format!("ERR a pattern of {} bytes is over the limit of {LEN_MAX}", pattern.len()).into());
        }
        let mut tokens = Vec::new();
        loop {
            let (token, rest) = match pattern {
                [] => return Ok(Self(tokens)),
                [b'*', rest @ ..] => (Token::Star, rest),
                [b'?', rest @ ..] => (Token::Byte(Vec::new(), true), rest),
                [b'[', b'^', rest @ ..] => class(rest, true),
                [b'[', rest @ ..] => class(rest, false),
                [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (Token::Byte(vec![(*byte, *byte)], false), rest),
            };
            tokens.push(token);
            pattern = rest;
        }
    }

    /// A mismatch goes back only to the last star, so no pattern takes exponential time.
    pub fn matches(&self, text: &[u8]) -> bool {
        let (mut token, mut at, mut star) = (0, 0, None);
        while at < text.len() {
            match (self.0.get(token), star) {
                (Some(Token::Star), _) => (token, star) = (token + 1, Some((token + 1, at))),
                (Some(next), _) if next.takes(text[at]) => (token, at) = (token + 1, at + 1),
                (_, Some((after, from))) => (token, at, star) = (after, from + 1, Some((after, from + 1))),
                (_, None) => return false,
            }
        }
        self.0[token..].iter().all(|token| *token == Token::Star)
    }

    /// Whether some text with this prefix may match.
    pub fn allows_prefix(&self, prefix: &[u8]) -> bool {
        let fixed = self.0.iter().take_while(|token| **token != Token::Star);
        fixed.zip(prefix).all(|(token, byte)| token.takes(*byte))
            && (self.0.len() > prefix.len() || self.0.contains(&Token::Star))
    }
}

impl Token {
    fn takes(&self, byte: u8) -> bool {
        matches!(self, Self::Byte(ranges, is_negated) if ranges.iter().any(|(low, high)| (*low..=*high).contains(&byte)) != *is_negated)
    }
}

fn class(mut pattern: &[u8], is_negated: bool) -> (Token, &[u8]) {
    let mut ranges = Vec::new();
    loop {
        let (one, other, rest) = match pattern {
            [b']', rest @ ..] | rest @ [] => return (Token::Byte(ranges, is_negated), rest),
            [b'\\', byte, rest @ ..] => (byte, byte, rest),
            [one, b'-', other, rest @ ..] => (one, other, rest),
            [byte, rest @ ..] => (byte, byte, rest),
        };
        ranges.push((*one.min(other), *one.max(other)));
        pattern = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_classes_and_escapes_match_as_in_redis() {
        let matches = |pattern: &str, text: &str| Glob::new(pattern.as_bytes()).unwrap().matches(text.as_bytes());
        assert!(
            matches("h*o*", "hello") && matches("h?[^a][m-k]o", "hello") && matches(r"a\*", "a*") && matches("*", "")
        );
        assert!(!matches("h*l", "hello") && !matches(r"a\*", "ab") && !matches("[]", "a") && !matches("?", ""));
    }
}
