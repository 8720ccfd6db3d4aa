//! Clocks as a message has them: each once, with a number, since most slices of a node have the same.

use std::sync::Arc;

use crate::gc::{SliceClock, SliceClocks};
use crate::message::tree::SliceClocksRead;
use crate::store::SliceId;

/// The number of a clock in the list of a message, which gets it if it is new.
pub(super) fn number<C: PartialEq>(clock: C, clocks: &mut Vec<C>) -> u16 {
    let known = clocks.iter().rposition(|known| *known == clock);
    let number = known.unwrap_or_else(|| {
        clocks.push(clock);
        clocks.len() - 1
    });
    u16::try_from(number).unwrap_or(u16::MAX)
}

/// The clock with a number; one that covers nothing if there is none.
pub(super) fn numbered(number: u16, clocks: &[Arc<SliceClock>]) -> Arc<SliceClock> {
    let clock = clocks.get(usize::from(number));
    clock.cloned().unwrap_or_default()
}

impl SliceClocksRead {
    /// The reply with these slices.
    pub fn new(slices: impl IntoIterator<Item = (SliceId, SliceClock)>) -> Self {
        let mut clocks = Vec::new();
        let slices = slices.into_iter();
        let slices = slices.map(|(slice, clock)| (slice, number(clock, &mut clocks)));
        Self {
            slices: slices.collect(),
            clocks,
        }
    }

    /// The clock of each slice.
    pub fn into_clocks(self) -> SliceClocks {
        let clocks: Vec<_> = self.clocks.into_iter().map(Arc::new).collect();
        let slices = self.slices.into_iter();
        let slices = slices.map(|(slice, number)| (slice, numbered(number, &clocks)));
        slices.collect()
    }
}
