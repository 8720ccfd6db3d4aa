//! The elements of a list, which is stored as a MessagePack array of byte strings.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::items::{OVERHEAD, take_bytes};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Elements {
    all: VecDeque<Bytes>,
    bytes: usize,
}

impl Elements {
    /// `None` for bytes that another client has stored under the content type of a list.
    pub(crate) fn decode(stored: &Bytes) -> Option<Self> {
        let mut rest = &stored[..];
        let mut elements = Self::default();
        for index in 0..rmp::decode::read_array_len(&mut rest).ok()? {
            elements.insert(index as usize, stored.slice_ref(take_bytes(&mut rest)?));
        }
        (!elements.all.is_empty()).then_some(elements)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.bytes + OVERHEAD);
        // Writing to memory can't fail.
        let _ = rmp::encode::write_array_len(&mut out, self.all.len() as u32);
        for element in &self.all {
            let _ = rmp::encode::write_bin(&mut out, element);
        }
        out.into()
    }

    pub(crate) fn all(&self) -> &VecDeque<Bytes> {
        &self.all
    }

    /// The size that counts against the limit.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// `index` is at most the length.
    pub(crate) fn insert(&mut self, index: usize, element: Bytes) {
        self.bytes += OVERHEAD + element.len();
        self.all.insert(index, element);
    }

    pub(crate) fn remove(&mut self, index: usize) -> Option<Bytes> {
        let element = self.all.remove(index)?;
        self.bytes -= OVERHEAD + element.len();
        Some(element)
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(usize) -> bool) {
        for (index, element) in std::mem::take(self).all.into_iter().enumerate() {
            if is_kept(index) {
                self.insert(self.all.len(), element);
            }
        }
    }
}
