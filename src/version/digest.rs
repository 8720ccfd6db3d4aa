//! Record digest: two records have the same digest if merging them would change neither record.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::{Dot, History, Version};

/// xxh3 (128 bits) over a record's counters, single dots and versions' dots. Values are not hashed, since a dot
/// permanently identifies its value. Dedup ids are not hashed, since they change no live value.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(#[serde(with = "serde_bytes")] pub [u8; 16]);

impl fmt::Debug for Digest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl Digest {
    /// Digest of a record with this history and these versions, both canonical.
    pub(super) fn of(history: &History, versions: &[Version]) -> Self {
        let mut bytes = Vec::with_capacity(96);
        push_len(&mut bytes, history.covered().len());
        for (origin, counter) in history.covered() {
            push(&mut bytes, Dot { origin, counter });
        }
        push_len(&mut bytes, history.dots().len());
        history.dots().for_each(|dot| push(&mut bytes, dot));
        push_len(&mut bytes, versions.len());
        versions.iter().for_each(|version| push(&mut bytes, version.dot));
        push_attempts(&mut bytes, versions);
        Self(xxh3_128(&bytes).to_be_bytes())
    }
}

/// Adds the aliases (dots of retries) of the versions to the hashed bytes; adds nothing if there are no aliases.
fn push_attempts(bytes: &mut Vec<u8>, versions: &[Version]) {
    let repeated = versions.iter().enumerate();
    for (at, version) in repeated.filter(|(_, version)| version.repeated) {
        push_len(bytes, at);
        push_len(bytes, version.aliases.len());
        version.aliases.iter().for_each(|dot| push(bytes, *dot));
    }
}

/// Adds the length of a list, so that a counter can't be mistaken for a single dot.
fn push_len(bytes: &mut Vec<u8>, len: usize) {
    bytes.extend_from_slice(&(len as u64).to_be_bytes());
}

fn push(bytes: &mut Vec<u8>, dot: Dot) {
    bytes.extend_from_slice(&dot.origin.0.to_be_bytes());
    bytes.extend_from_slice(&dot.counter.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::super::Origin;
    use super::*;

    /// A separator byte would not do: an origin may begin with any byte.
    #[test]
    fn the_digest_distinguishes_a_version_vector_entry_from_a_dot() {
        let last = Dot { origin: Origin(u64::MAX), counter: u64::MAX };
        let (mut counters, mut dots) = (History::new(), History::new());
        counters.cover(last.origin, last.counter);
        dots.insert(last);
        assert_ne!(Digest::of(&counters, &[]), Digest::of(&dots, &[]));
    }
}
