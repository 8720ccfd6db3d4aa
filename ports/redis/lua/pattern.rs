//! The patterns of Lua 5.1 (its manual, section 5.4.1), by backtracking that counts its steps.

use mlua::{Error, Lua, Result};

use crate::run::{failure, spend};

const CAPTURES_MAX: usize = 32;

/// The most captures and quantifiers that a match may have open, each a frame on the thread's stack.
const DEPTH_MAX: usize = 200;

/// The steps that count as one instruction, and those between two checks of the limits.
const STEPS_PER_INSTRUCTION: usize = 2;
const STEPS_UNCHECKED: usize = 1024;

#[derive(Clone, Copy)]
enum Slot {
    Open(usize),
    Closed(usize, usize),
    Position(usize),
}

pub enum Capture<'a> {
    Text(&'a [u8]),
    /// From 1.
    Position(usize),
}

pub struct Matcher<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    pattern: &'a [u8],
    slots: Vec<Slot>,
    depth: usize,
    steps: usize,
}

impl<'a> Matcher<'a> {
    pub fn new(lua: &'a Lua, text: &'a [u8], pattern: &'a [u8]) -> Self {
        Self { lua, text, pattern: before_nul(pattern), slots: Vec::new(), depth: 0, steps: 0 }
    }

    /// Removes a leading `^`, and returns whether there was one.
    pub fn take_anchor(&mut self) -> bool {
        let is_anchored = self.pattern.first() == Some(&b'^');
        self.pattern = &self.pattern[usize::from(is_anchored)..];
        is_anchored
    }

    pub fn step(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps >= STEPS_UNCHECKED {
            spend(self.lua, std::mem::take(&mut self.steps) / STEPS_PER_INSTRUCTION)?;
        }
        Ok(())
    }

    /// The end of the match that begins at `start`.
    pub fn match_at(&mut self, start: usize) -> Result<Option<usize>> {
        self.slots.clear();
        self.rest(start, 0)
    }

    pub fn captures(&self) -> usize {
        self.slots.len()
    }

    /// A capture of the last match, from `start` to `end`. Without captures, the first is the whole match.
    pub fn capture(&self, index: usize, start: usize, end: usize) -> Result<Capture<'a>> {
        match self.slots.get(index) {
            None if index == 0 => Ok(Capture::Text(&self.text[start..end])),
            None => Err(self.fail("invalid capture index")),
            Some(Slot::Open(_)) => Err(self.fail("unfinished capture")),
            Some(Slot::Closed(start, end)) => Ok(Capture::Text(&self.text[*start..*end])),
            Some(Slot::Position(at)) => Ok(Capture::Position(at + 1)),
        }
    }

    fn fail(&self, message: &str) -> Error {
        failure(self.lua, message)
    }

    /// Matches the pattern from the index `item` on against the text from `at` on, and returns the end of the match.
    fn rest(&mut self, at: usize, item: usize) -> Result<Option<usize>> {
        if self.depth == DEPTH_MAX {
            return Err(self.fail("pattern too complex"));
        }
        self.depth += 1;
        let end = self.items(at, item);
        self.depth -= 1;
        end
    }

    fn items(&mut self, mut at: usize, mut item: usize) -> Result<Option<usize>> {
        loop {
            self.step(1)?;
            let next = match self.pattern[item..] {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', ..] => return self.open(Slot::Position(at), at, item + 2),
                [b'(', ..] => return self.open(Slot::Open(at), at, item + 1),
                [b')', ..] => return self.close(at, item + 1),
                [b'%', b'b', open, close, ..] => self.balanced(at, open, close)?.map(|at| (at, item + 4)),
                [b'%', b'b', ..] => return Err(self.fail("unbalanced pattern")),
                [b'%', b'f', b'[', ..] => self.frontier(at, item + 2)?.map(|item| (at, item)),
                [b'%', b'f', ..] => return Err(self.fail("missing '[' after '%f' in pattern")),
                [b'%', digit @ b'0'..=b'9', ..] => self.repeated(at, digit)?.map(|at| (at, item + 2)),
                _ => {
                    let end = self.class_end(item)?;
                    let matches = self.matches(at, item, end)?;
                    match self.pattern.get(end) {
                        Some(b'*') => return self.longest(at, item, end),
                        Some(b'+') if matches => return self.longest(at + 1, item, end),
                        Some(b'-') => return self.shortest(at, item, end),
                        Some(b'?') => {
                            if matches && let Some(found) = self.rest(at + 1, end + 1)? {
                                return Ok(Some(found));
                            }
                            Some((at, end + 1))
                        }
                        _ => matches.then_some((at + 1, end)),
                    }
                }
            };
            let Some(next) = next else {
                return Ok(None);
            };
            (at, item) = next;
        }
    }

    fn open(&mut self, slot: Slot, at: usize, item: usize) -> Result<Option<usize>> {
        if self.slots.len() == CAPTURES_MAX {
            return Err(self.fail("too many captures"));
        }
        self.slots.push(slot);
        let end = self.rest(at, item)?;
        if end.is_none() {
            self.slots.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, item: usize) -> Result<Option<usize>> {
        for index in (0..self.slots.len()).rev() {
            if let Slot::Open(start) = self.slots[index] {
                self.slots[index] = Slot::Closed(start, at);
                let end = self.rest(at, item)?;
                if end.is_none() {
                    self.slots[index] = Slot::Open(start);
                }
                return Ok(end);
            }
        }
        Err(self.fail("invalid pattern capture"))
    }

    fn balanced(&mut self, start: usize, open: u8, close: u8) -> Result<Option<usize>> {
        if self.text.get(start) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1;
        for at in start + 1..self.text.len() {
            self.step(1)?;
            if self.text[at] == close {
                unclosed -= 1;
                if unclosed == 0 {
                    return Ok(Some(at + 1));
                }
            } else if self.text[at] == open {
                unclosed += 1;
            }
        }
        Ok(None)
    }

    /// Matches `%f[set]`: if the text enters the set at `at`, returns the pattern index after the set. The text counts
    /// as having a NUL at both ends.
    fn frontier(&mut self, at: usize, item: usize) -> Result<Option<usize>> {
        let end = self.class_end(item)?;
        self.step(end - item)?;
        let has = |at: usize| is_in_set(self.text.get(at).copied().unwrap_or(0), &self.pattern[item + 1..end - 1]);
        Ok((!has(at.wrapping_sub(1)) && has(at)).then_some(end))
    }

    /// Matches the text of an earlier capture.
    fn repeated(&mut self, at: usize, digit: u8) -> Result<Option<usize>> {
        match self.slots.get(usize::from(digit.wrapping_sub(b'1'))).copied() {
            Some(Slot::Closed(start, end)) => {
                self.step((end - start) / 16)?;
                Ok(self.text[at..].starts_with(&self.text[start..end]).then_some(at + end - start))
            }
            Some(Slot::Position(_)) => Ok(None),
            Some(Slot::Open(_)) | None => Err(self.fail("invalid capture index")),
        }
    }

    fn longest(&mut self, start: usize, item: usize, end: usize) -> Result<Option<usize>> {
        let mut last = start;
        while self.matches(last, item, end)? {
            last += 1;
        }
        for at in (start..=last).rev() {
            if let Some(found) = self.rest(at, end + 1)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut at: usize, item: usize, end: usize) -> Result<Option<usize>> {
        loop {
            let found = self.rest(at, end + 1)?;
            if found.is_some() || !self.matches(at, item, end)? {
                return Ok(found);
            }
            at += 1;
        }
    }

    /// The end of the character class at `item`.
    fn class_end(&self, item: usize) -> Result<usize> {
        match self.pattern[item..] {
            [b'%'] => Err(self.fail("malformed pattern (ends with '%')")),
            [b'%', ..] => Ok(item + 2),
            [b'[', ..] => {
                let mut at = item + 1 + usize::from(self.pattern.get(item + 1) == Some(&b'^'));
                // The first character of a set may be `]`.
                while let Some(byte) = self.pattern.get(at) {
                    at += if *byte == b'%' { 2 } else { 1 };
                    if self.pattern.get(at) == Some(&b']') {
                        return Ok(at + 1);
                    }
                }
                Err(self.fail("malformed pattern (missing ']')"))
            }
            _ => Ok(item + 1),
        }
    }

    /// Whether the text has a character at `at` that is in the class from `item` to `end`.
    fn matches(&mut self, at: usize, item: usize, end: usize) -> Result<bool> {
        self.step(end - item)?;
        Ok(self.text.get(at).is_some_and(|byte| match &self.pattern[item..end] {
            [b'.'] => true,
            [b'%', class] => is_in_class(*byte, *class),
            [b'[', set @ .., b']'] => is_in_set(*byte, set),
            literal => literal == [*byte],
        }))
    }
}

/// A pattern ends at its first NUL.
pub fn before_nul(pattern: &[u8]) -> &[u8] {
    pattern.split(|byte| *byte == 0).next().unwrap_or_default()
}

fn is_in_class(byte: u8, class: u8) -> bool {
    let is_in = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == class,
    };
    is_in == class.is_ascii_lowercase()
}

/// `set` is the text between the brackets.
fn is_in_set(byte: u8, set: &[u8]) -> bool {
    let is_negated = set.first() == Some(&b'^');
    let mut rest = &set[usize::from(is_negated)..];
    loop {
        let (is_in, len) = match *rest {
            [] => return is_negated,
            [b'%', class, ..] => (is_in_class(byte, class), 2),
            [b'%'] => (byte == b']', 1),
            [first, b'-', last, ..] => ((first..=last).contains(&byte), 3),
            [literal, ..] => (byte == literal, 1),
        };
        if is_in {
            return !is_negated;
        }
        rest = &rest[len..];
    }
}
