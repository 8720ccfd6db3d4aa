//! The fields of a hash or the members of a set, in the order of their insertion. A hash is stored as a MessagePack map
//! of byte strings, and a set as an array.

use std::collections::BTreeMap;

use bytes::Bytes;

/// Most commands look for one name, which is cheaper than building an index.
const SEARCHES_WITHOUT_INDEX: usize = 16;

/// The bytes that an item takes besides its name and value, at most.
const OVERHEAD: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Items {
    /// A removed item leaves a gap. The values of a set are empty.
    slots: Vec<Option<(Bytes, Bytes)>>,
    index: Option<BTreeMap<Bytes, usize>>,
    searches: usize,
    len: usize,
    bytes: usize,
}

impl Items {
    /// `None` for bytes that another client has stored under the content type of a hash or set.
    pub(super) fn decode(stored: &Bytes, is_hash: bool) -> Option<Self> {
        let mut rest = &stored[..];
        let len = if is_hash { rmp::decode::read_map_len(&mut rest) } else { rmp::decode::read_array_len(&mut rest) };
        let mut next = || {
            let len = rmp::decode::read_bin_len(&mut rest).ok()?;
            Some(stored.slice_ref(rest.split_off(..len as usize)?))
        };
        let mut items = Self::default();
        for _ in 0..len.ok()? {
            items.push(next()?, if is_hash { next()? } else { Bytes::new() });
        }
        Some(items).filter(|items| items.len > 0)
    }

    pub(super) fn encode(&self, is_hash: bool) -> Bytes {
        let mut out = Vec::with_capacity(self.bytes + OVERHEAD);
        let len = self.len as u32;
        // Writing to memory can't fail.
        let _ = if is_hash {
            rmp::encode::write_map_len(&mut out, len)
        } else {
            rmp::encode::write_array_len(&mut out, len)
        };
        for bytes in self.iter().flat_map(|(name, value)| [Some(name), is_hash.then_some(value)]).flatten() {
            let _ = rmp::encode::write_bin(&mut out, bytes);
        }
        out.into()
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(Bytes, Bytes)> {
        self.slots.iter().flatten()
    }

    fn slot_of(&mut self, name: &Bytes) -> Option<usize> {
        self.searches += 1;
        let mut names = self.slots.iter().enumerate().filter_map(|(at, slot)| Some((&slot.as_ref()?.0, at)));
        if self.searches <= SEARCHES_WITHOUT_INDEX {
            return names.find(|(own, _)| *own == name).map(|(_, at)| at);
        }
        self.index.get_or_insert_with(|| names.map(|(name, at)| (name.clone(), at)).collect()).get(name).copied()
    }

    pub(super) fn get(&mut self, name: &Bytes) -> Option<Bytes> {
        let at = self.slot_of(name)?;
        Some(self.slots[at].as_ref()?.1.clone())
    }

    /// The size that counts against the limit, after these insertions.
    pub(super) fn bytes_with(&mut self, added: &[(Bytes, Bytes)]) -> usize {
        let distinct: BTreeMap<_, _> = added.iter().map(|(name, value)| (name, value.len())).collect();
        distinct.into_iter().fold(self.bytes, |bytes, (name, len)| match self.get(name) {
            Some(old) => bytes - old.len() + len,
            None => bytes + OVERHEAD + name.len() + len,
        })
    }

    pub(super) fn insert(&mut self, name: Bytes, value: Bytes) {
        match self.slot_of(&name).and_then(|at| self.slots[at].as_mut()) {
            Some((_, old)) => {
                self.bytes = self.bytes - old.len() + value.len();
                *old = value;
            }
            None => self.push(name, value),
        }
    }

    fn push(&mut self, name: Bytes, value: Bytes) {
        self.index.iter_mut().for_each(|index| _ = index.insert(name.clone(), self.slots.len()));
        self.bytes += OVERHEAD + name.len() + value.len();
        self.len += 1;
        self.slots.push(Some((name, value)));
    }

    pub(super) fn remove(&mut self, name: &Bytes) {
        if let Some((name, value)) = self.slot_of(name).and_then(|at| self.slots[at].take()) {
            self.bytes -= OVERHEAD + name.len() + value.len();
            self.len -= 1;
        }
    }
}
