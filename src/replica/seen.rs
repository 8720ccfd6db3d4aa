//! Approximate set of recently requested keys, with a few bits per key.

/// The set holds about one key per slot; a new key may displace an older key. One lookup in 65 536 is a false positive.
#[derive(Debug, Default)]
pub(super) struct Seen {
    marks: Vec<u16>,
}

impl Seen {
    /// Adds a key by its hash. Returns whether the key was among roughly the last `keys` keys that were added.
    pub(super) fn again(&mut self, hash: u64, keys: usize) -> bool {
        if self.marks.len() < keys {
            self.marks = vec![0; keys.next_power_of_two()];
        }
        let [.., high, low] = hash.to_be_bytes();
        let mark = u16::from_be_bytes([high, low]);
        let places = self.marks.len() as u64;
        let place = usize::try_from((hash >> 16) % places).unwrap_or_default();
        std::mem::replace(&mut self.marks[place], mark) == mark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recent_key_filter_expires_a_key_after_many_other_keys() {
        let mut seen = Seen::default();
        let hash = |key: u64| key.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        assert!(!seen.again(hash(1), 1000));
        assert!(seen.again(hash(1), 1000));
        let others = (2..10_000).filter(|key| seen.again(hash(*key), 1000));
        assert!(others.count() < 10);
        assert!(!seen.again(hash(1), 1000));
    }
}
