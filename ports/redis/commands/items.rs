//! The fields of a hash, or the members of a set or sorted set, in the order of their insertion.
//!
//! A set is stored as a MessagePack array of byte strings, and the others as a map. Items stay in that form until a
//! command changes them, so the change of one field costs one pass over the bytes and one copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::score::Score;

/// Most commands look for one name, which is cheaper than building an index.
const SEARCHES_WITHOUT_INDEX: usize = 16;

/// The removed items that may stay among the positions, besides one for each live item.
const GAPS_MAX: usize = 64;

/// The bytes that an item takes besides its name and value, at most.
pub(crate) const OVERHEAD: usize = 10;

/// A name and its value, which is empty in a set.
pub(crate) type Item = (Bytes, Bytes);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Items {
    has_values: bool,
    stored: Bytes,
    /// The offset in `stored` of the item at each position.
    starts: Vec<u32>,
    /// The items that differ from `stored`, by position; `None` for a removed item. New items follow the stored ones.
    edits: BTreeMap<usize, Option<Item>>,
    positions: usize,
    index: Option<BTreeMap<Bytes, usize>>,
    searches: usize,
    len: usize,
    bytes: usize,
    /// The members of a sorted set in ascending order, from a command that has sorted them until the next change.
    #[serde(skip)]
    pub(crate) sorted: Option<Arc<[(Score, Bytes)]>>,
    /// The passes over a sorted set that commands have made in place of a sort.
    #[serde(skip)]
    pub(crate) selections: usize,
}

/// Takes a MessagePack byte string from the start of `rest`.
#[inline]
pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, after) = match **rest {
        [0xc4, len, ..] => (usize::from(len), 2),
        [0xc5, high, low, ..] => (usize::from(u16::from_be_bytes([high, low])), 3),
        [0xc6, a, b, c, d, ..] => (u32::from_be_bytes([a, b, c, d]) as usize, 5),
        _ => return None,
    };
    let (taken, left) = rest[after..].split_at_checked(len)?;
    *rest = left;
    Some(taken)
}

impl Items {
    pub(crate) fn new(has_values: bool) -> Self {
        Self { has_values, ..Self::default() }
    }

    /// `None` for bytes that another client has stored under the content type of a collection.
    pub(crate) fn decode(stored: &Bytes, has_values: bool) -> Option<Self> {
        let mut rest = &stored[..];
        let len =
            if has_values { rmp::decode::read_map_len(&mut rest) } else { rmp::decode::read_array_len(&mut rest) };
        let len = len.ok()? as usize;
        let mut starts = Vec::with_capacity(len.min(stored.len()));
        let mut bytes = 0;
        for _ in 0..len {
            starts.push((stored.len() - rest.len()) as u32);
            bytes += OVERHEAD + take_bytes(&mut rest)?.len();
            if has_values {
                bytes += take_bytes(&mut rest)?.len();
            }
        }
        let stored = stored.slice(..stored.len() - rest.len());
        (len > 0).then(|| Self { stored, starts, positions: len, len, bytes, ..Self::new(has_values) })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.bytes + OVERHEAD);
        let len = self.len as u32;
        // Writing to memory can't fail.
        let _ = if self.has_values {
            rmp::encode::write_map_len(&mut out, len)
        } else {
            rmp::encode::write_array_len(&mut out, len)
        };
        let mut unwritten = 0;
        for (position, edit) in &self.edits {
            out.extend_from_slice(&self.stored[self.start_of(unwritten)..self.start_of(*position)]);
            unwritten = position + 1;
            if let Some((name, value)) = edit {
                let _ = rmp::encode::write_bin(&mut out, name);
                if self.has_values {
                    let _ = rmp::encode::write_bin(&mut out, value);
                }
            }
        }
        out.extend_from_slice(&self.stored[self.start_of(unwritten)..]);
        out.into()
    }

    fn start_of(&self, position: usize) -> usize {
        self.starts.get(position).map_or(self.stored.len(), |start| *start as usize)
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The size that counts against the limit.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn at(&self, position: usize) -> Option<Item> {
        if let Some(edit) = self.edits.get(&position) {
            return edit.clone();
        }
        let mut rest = &self.stored[self.start_of(position)..];
        let name = self.stored.slice_ref(take_bytes(&mut rest)?);
        let value = if self.has_values { self.stored.slice_ref(take_bytes(&mut rest)?) } else { Bytes::new() };
        Some((name, value))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Item> {
        (0..self.positions).filter_map(|position| self.at(position))
    }

    /// Passes each name and value to `visit`, in no order. Unlike [`Self::iter`], this counts no references.
    pub(crate) fn visit<'a>(&'a self, mut visit: impl FnMut(&'a [u8], &'a [u8])) {
        let mut edited = self.edits.keys().peekable();
        for (position, start) in self.starts.iter().enumerate() {
            let mut rest = &self.stored[*start as usize..];
            if edited.next_if_eq(&&position).is_none()
                && let Some(name) = take_bytes(&mut rest)
            {
                visit(name, if self.has_values { take_bytes(&mut rest).unwrap_or_default() } else { &[] });
            }
        }
        for (name, value) in self.edits.values().flatten() {
            visit(name, value);
        }
    }

    fn find(&mut self, name: &Bytes) -> Option<(usize, Item)> {
        self.searches += 1;
        if self.searches > SEARCHES_WITHOUT_INDEX && self.index.is_none() {
            let names = (0..self.positions).filter_map(|position| Some((self.at(position)?.0, position)));
            self.index = Some(names.collect());
        }
        let position = match &self.index {
            Some(index) => *index.get(name)?,
            None => self.search(name)?,
        };
        Some((position, self.at(position)?))
    }

    fn search(&self, name: &[u8]) -> Option<usize> {
        for (position, edit) in &self.edits {
            if edit.as_ref().is_some_and(|(edited, _)| edited == name) {
                return Some(*position);
            }
        }
        self.starts.iter().position(|start| {
            let stored = take_bytes(&mut &self.stored[*start as usize..]).unwrap_or_default();
            // Names often share a prefix, and the last byte saves most comparisons.
            stored.last() == name.last() && stored == name
        })
    }

    pub(crate) fn get(&mut self, name: &Bytes) -> Option<Bytes> {
        self.find(name).map(|(_, (_, value))| value)
    }

    /// The size that counts against the limit, after these insertions.
    pub(crate) fn bytes_with(&mut self, added: &[Item]) -> usize {
        let distinct: BTreeMap<_, _> = added.iter().map(|(name, value)| (name, value.len())).collect();
        distinct.into_iter().fold(self.bytes, |bytes, (name, len)| match self.get(name) {
            Some(old) => bytes - old.len() + len,
            None => bytes + OVERHEAD + name.len() + len,
        })
    }

    pub(crate) fn insert(&mut self, name: Bytes, value: Bytes) {
        self.sorted = None;
        if let Some((position, (_, old))) = self.find(&name) {
            self.bytes = self.bytes - old.len() + value.len();
            self.edits.insert(position, Some((name, value)));
            return;
        }
        if let Some(index) = &mut self.index {
            index.insert(name.clone(), self.positions);
        }
        self.bytes += OVERHEAD + name.len() + value.len();
        self.edits.insert(self.positions, Some((name, value)));
        self.positions += 1;
        self.len += 1;
    }

    pub(crate) fn remove(&mut self, name: &Bytes) {
        if let Some((position, (_, value))) = self.find(name) {
            self.edits.insert(position, None);
            self.bytes -= OVERHEAD + name.len() + value.len();
            self.len -= 1;
            self.sorted = None;
        }
        // Compact the gaps: commands are charged only for the live items, but scan all positions.
        if self.positions > 2 * self.len + GAPS_MAX {
            let mut live = Self::new(self.has_values);
            for (name, value) in self.iter() {
                live.insert(name, value);
            }
            *self = live;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removals_leave_few_gaps_and_keep_the_order() {
        let name = |number: u32| Bytes::from(number.to_string());
        let mut items = Items::new(false);
        for number in 0..1000 {
            items.insert(name(number), Bytes::new());
        }
        let mut items = Items::decode(&items.encode(), false).unwrap();
        for number in (0..1000).filter(|number| number % 400 != 0) {
            items.remove(&name(number));
        }
        assert!(items.positions <= 6 + GAPS_MAX);
        let again = Items::decode(&items.encode(), false).unwrap();
        assert_eq!(Vec::from_iter(again.iter().map(|(name, _)| name)), ["0", "400", "800"]);
        assert_eq!(again.bytes(), items.bytes());
    }

    #[test]
    fn edits_keep_the_order_of_the_other_items_with_and_without_an_index() {
        for searches in [0, SEARCHES_WITHOUT_INDEX] {
            let mut items = Items::new(true);
            for name in ["a", "b", "c", "d"] {
                items.insert(name.into(), vec![0; 300].into());
            }
            let mut items = Items { searches, ..Items::decode(&items.encode(), true).unwrap() };
            items.remove(&"a".into());
            items.insert("c".into(), "3".into());
            items.insert("a".into(), "1".into());
            let again = Items::decode(&items.encode(), true).unwrap();
            let lens = Vec::from_iter(again.iter().map(|(name, value)| (name[0], value.len())));
            assert_eq!(lens, [(b'b', 300), (b'c', 1), (b'd', 300), (b'a', 1)]);
            assert_eq!((again.len(), again.bytes()), (items.len(), items.bytes()));
        }
    }
}
