//! The patterns of `KEYS`, `SCAN` and `PSUBSCRIBE`: `*`, `?`, `[a-z]`, `[^a]` and `\`, on bytes.

use crate::reply::Failure;

const LEN_MAX: usize = 1024;

/// A pattern as a bit-parallel automaton, so that a match never backtracks (Baeza-Yates and Gonnet: "A new approach to
/// text searching", 1992). State `i` is set while the first `i` tokens match; a star is a loop, and no token.
#[derive(Clone, Debug)]
pub struct Glob {
    /// Each word has 64 states.
    words: Vec<Word>,
    tokens: usize,
}

#[derive(Clone, Debug)]
struct Word {
    /// For each byte, the states that this byte enters from their predecessors.
    entered_by: [u64; 256],
    loops: u64,
}

type States = [u64; LEN_MAX / 64 + 1];

/// The bytes within some ranges, or with `true` outside of them.
type Class = (Vec<(u8, u8)>, bool);

impl Glob {
    pub fn new(mut pattern: &[u8]) -> Result<Self, Failure> {
        if pattern.len() > LEN_MAX {
            return Err(format!("ERR a pattern of {} bytes is over the limit of {LEN_MAX}", pattern.len()).into());
        }
        let mut glob = Self { words: vec![Word { entered_by: [0; 256], loops: 0 }; pattern.len() / 64 + 1], tokens: 0 };
        loop {
            let (class, rest) = match pattern {
                [] => return Ok(glob),
                [b'*', rest @ ..] => {
                    glob.words[glob.tokens / 64].loops |= bit(glob.tokens);
                    pattern = rest;
                    continue;
                }
                [b'?', rest @ ..] => ((Vec::new(), true), rest),
                [b'[', b'^', rest @ ..] => class(rest, true),
                [b'[', rest @ ..] => class(rest, false),
                [b'\\', byte, rest @ ..] | [byte, rest @ ..] => ((vec![(*byte, *byte)], false), rest),
            };
            glob.push(class);
            pattern = rest;
        }
    }

    fn push(&mut self, (ranges, is_negated): Class) {
        self.tokens += 1;
        let (entered_by, state) = (&mut self.words[self.tokens / 64].entered_by, bit(self.tokens));
        for byte in ranges.into_iter().flat_map(|(low, high)| low..=high) {
            entered_by[usize::from(byte)] |= state;
        }
        if is_negated {
            entered_by.iter_mut().for_each(|states| *states ^= state);
        }
    }

    pub fn matches(&self, text: &[u8]) -> bool {
        self.states_after(text)[self.tokens / 64] & bit(self.tokens) != 0
    }

    /// Whether some longer text with this prefix may match.
    pub fn allows_prefix(&self, prefix: &[u8]) -> bool {
        let mut states = self.states_after(prefix);
        states[self.tokens / 64] &= !bit(self.tokens) | self.words[self.tokens / 64].loops;
        states != States::default()
    }

    fn states_after(&self, text: &[u8]) -> States {
        let mut states = States::default();
        states[0] = 1;
        for byte in text {
            let mut carry = 0;
            for (own, word) in states.iter_mut().zip(&self.words) {
                let advanced = *own << 1 | std::mem::replace(&mut carry, *own >> 63);
                *own = advanced & word.entered_by[usize::from(*byte)] | *own & word.loops;
            }
        }
        states
    }
}

fn bit(state: usize) -> u64 {
    1 << (state % 64)
}

fn class(mut pattern: &[u8], is_negated: bool) -> (Class, &[u8]) {
    let mut ranges = Vec::new();
    loop {
        let (one, other, rest) = match pattern {
            [b']', rest @ ..] | rest @ [] => return ((ranges, is_negated), rest),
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

    fn glob(pattern: &str) -> Glob {
        Glob::new(pattern.as_bytes()).unwrap()
    }

    #[test]
    fn stars_classes_and_escapes_match_as_in_redis() {
        let matches = |pattern: &str, text: &str| glob(pattern).matches(text.as_bytes());
        assert!(
            matches("h*o*", "hello") && matches("h?[^a][m-k]o", "hello") && matches(r"a\*", "a*") && matches("*", "")
        );
        assert!(!matches("h*l", "hello") && !matches(r"a\*", "ab") && !matches("[]", "a") && !matches("?", ""));
    }

    #[test]
    fn a_pattern_may_span_several_words() {
        for len in [63, 64, 65, 128, LEN_MAX - 1] {
            let pattern = glob(&format!("*{}", "a".repeat(len)));
            assert!(pattern.matches(&vec![b'a'; len + 3]) && !pattern.matches(&vec![b'a'; len - 1]));
        }
        assert!(glob(&"?".repeat(LEN_MAX)).matches(&[0; LEN_MAX]));
    }

    #[test]
    fn a_prefix_is_allowed_only_if_the_pattern_can_go_on() {
        let allowed = ["ab*", "*", "a?c", "*x", "ab", "b*", "a"].map(|pattern| glob(pattern).allows_prefix(b"ab"));
        assert_eq!(allowed, [true, true, true, true, false, false, false]);
    }
}
