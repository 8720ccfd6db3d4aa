//! How many keys of a long list to read at once, so that the replies fit into a number of bytes.

/// The keys of unknown length in the first piece. Each piece at most quadruples the keys.
const FIRST_UNKNOWN: usize = 4;

/// The guess for a small value before any value was read.
const FIRST_SMALL_LEN: usize = 16 * 1024;

/// What a node knows of the length of a key's values before a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedLen {
    /// Under [`LARGE_RECORD_LEN`](crate::limits::LARGE_RECORD_LEN).
    Small,
    /// At most so many bytes.
    Large(usize),
    /// The node is no owner of the key.
    Unknown,
}

/// The keys that were read so far, and the bytes of their replies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pieces {
    pub keys: usize,
    pub bytes: usize,
}

/// The number of keys to read at once, and the expected bytes of their replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece {
    pub keys: usize,
    pub bytes: usize,
}

impl Pieces {
    /// As many of the next keys as should fit into `room` bytes. The first key always fits.
    pub fn next(self, keys: impl Iterator<Item = ExpectedLen>, room: usize) -> Piece {
        let mean = self.bytes.checked_div(self.keys).unwrap_or(FIRST_SMALL_LEN);
        let mut unknown_left = FIRST_UNKNOWN.max(3 * self.keys);
        let mut count = 0;
        let mut bytes = 0;
        for key in keys {
            let len = match key {
                ExpectedLen::Small => mean.min(crate::limits::LARGE_RECORD_LEN),
                ExpectedLen::Large(len) => len,
                ExpectedLen::Unknown if unknown_left == 0 => break,
                ExpectedLen::Unknown => {
                    unknown_left -= 1;
                    mean
                }
            };
            if count > 0 && bytes + len > room {
                break;
            }
            count += 1;
            bytes += len;
        }
        Piece { keys: count, bytes }
    }
}

#[cfg(test)]
mod tests {
    use std::iter::{repeat, repeat_n};

    use super::ExpectedLen::*;
    use super::*;

    const ROOM: usize = 4 << 20;

    #[test]
    fn tiny_values_do_not_hide_the_large_values_behind_them() {
        let keys = repeat_n(Small, 16).chain(repeat(Large(1_000_000)));
        assert_eq!(Pieces::default().next(keys, ROOM).keys, 19);
        assert_eq!(
            Pieces { keys: 16, bytes: 160 }.next(repeat(Large(1_000_000)), ROOM),
            Piece { keys: 4, bytes: 4_000_000 }
        );
        assert_eq!(Pieces::default().next(repeat(Large(2 * ROOM)), ROOM).keys, 1);
    }

    #[test]
    fn pieces_of_unknown_keys_grow_only_while_the_values_are_small() {
        assert_eq!(Pieces::default().next(repeat(Unknown), ROOM).keys, 4);
        assert_eq!(Pieces { keys: 16, bytes: 160 }.next(repeat(Unknown), ROOM).keys, 48);
        assert_eq!(Pieces { keys: 16, bytes: 16 << 20 }.next(repeat(Unknown), ROOM).keys, 4);
    }
}
