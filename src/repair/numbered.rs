//! Slice clocks in a message: each distinct clock is sent once and numbered, since most slices have the same clock.

use std::sync::Arc;

use crate::gc::{SliceClock, SliceClocks};
use crate::message::tree::SliceClocksRead;
use crate::store::SliceId;

/// The index of a clock in the clock list of a message. A clock that is not in the list is appended.
pub(super) fn number<C: PartialEq>(clock: C, clocks: &mut Vec<C>) -> u16 {
    let known = clocks.iter().rposition(|known| *known == clock);
    let number = known.unwrap_or_else(|| {
        clocks.push(clock);
        clocks.len() - 1
    });
    u16::try_from(number).unwrap_or(u16::MAX)
}

/// The clock at index `number`; an empty clock if the index is out of range.
pub(super) fn numbered(number: u16, clocks: &[Arc<SliceClock>]) -> Arc<SliceClock> {
    let clock = clocks.get(usize::from(number));
    clock.cloned().unwrap_or_default()
}

impl SliceClocksRead {
    /// Builds a reply with the clocks of these slices.
    pub fn new(slices: impl IntoIterator<Item = (SliceId, SliceClock)>) -> Self {
        let mut clocks = Vec::new();
        let slices = slices.into_iter();
        let slices = slices.map(|(slice, clock)| (slice, number(clock, &mut clocks)));
        Self { slices: slices.collect(), clocks }
    }

    /// The clock of each slice.
    pub fn into_clocks(self) -> SliceClocks {
        let clocks: Vec<_> = self.clocks.into_iter().map(Arc::new).collect();
        let slices = self.slices.into_iter();
        let slices = slices.map(|(slice, number)| (slice, numbered(number, &clocks)));
        slices.collect()
    }
}
