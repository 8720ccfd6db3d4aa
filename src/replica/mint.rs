//! Source of dots (rule 1).

use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::node::ShardId;
use crate::version::{ContextError, Dot, GenerationTag, History, Origin};

/// The shard's origin and its counter. The counter lives in memory only, so every restart of the shard draws a new
/// origin.
#[derive(Clone, Debug)]
pub(super) struct Mint {
    origin: Origin,
    counter: u64,
}

impl Mint {
    pub(super) fn new(entropy: &mut dyn Entropy, shard: ShardId, generation: GenerationTag) -> Self {
        let reuses = failpoints::is_planted(PlantedBug::ReuseAnOrigin);
        let nonce = if reuses { u64::from(shard.0) + 1 } else { entropy.next_u64() };
        Self { origin: Origin::new(nonce, generation), counter: 0 }
    }

    /// Moves the origin to another generation. Keeps the nonce: no record was lost, so exchanges, fences and the
    /// closing of origins stay valid.
    pub(super) fn enter(&mut self, generation: GenerationTag) {
        self.origin = Origin::new(self.origin.nonce(), generation);
    }

    pub(super) fn origin(&self) -> Origin {
        self.origin
    }

    pub(super) fn next(&mut self) -> Dot {
        self.counter += 1;
        Dot { origin: self.origin, counter: self.counter }
    }

    /// Refuses a context that covers dots which were never minted.
    pub(super) fn check(&self, seen: &History) -> Result<(), ContextError> {
        let single = seen.dots().filter(|dot| dot.origin == self.origin).map(|dot| dot.counter).max().unwrap_or(0);
        let claimed = seen.up_to(self.origin).max(single);
        if claimed > self.counter {
            let minted = self.counter;
            return Err(ContextError::Ahead { claimed, minted });
        }
        Ok(())
    }
}
