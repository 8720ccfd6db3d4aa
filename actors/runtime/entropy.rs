//! Random numbers.

use std::sync::Mutex;

use cartwheel::entropy::Entropy;
use rand::rngs::{SmallRng, SysRng};
use rand::{Rng, SeedableRng, TryRng};

/// Source of random generators, one for each part of a node.
pub trait EntropySource: Send + Sync {
    fn fork(&self) -> Box<dyn Entropy + Send>;
}

/// The operating system's randomness, for every number: origins must never repeat, not even after a
/// snapshot of the machine is cloned.
#[derive(Debug, Default)]
pub struct OsEntropy;

impl EntropySource for OsEntropy {
    fn fork(&self) -> Box<dyn Entropy + Send> {
        Box::new(Self)
    }
}

impl Entropy for OsEntropy {
    #[allow(clippy::disallowed_methods)] // The only code that reads the system's randomness.
    #[allow(clippy::expect_used)]
    fn next_u64(&mut self) -> u64 {
        // Without randomness no origin may be minted, and the node is not safe to run: the supervisors
        // turn this panic into restarts until their budget is spent, and the node ends.
        SysRng
            .try_next_u64()
            .expect("the operating system gives random numbers")
    }
}

/// Generators that derive from one seed.
#[derive(Debug)]
pub struct SeededEntropy {
    seeds: Mutex<SmallRng>,
}

impl SeededEntropy {
    /// A source that derives from `seed`.
    pub fn new(seed: u64) -> Self {
        Self {
            seeds: Mutex::new(SmallRng::seed_from_u64(seed)),
        }
    }
}

impl EntropySource for SeededEntropy {
    fn fork(&self) -> Box<dyn Entropy + Send> {
        let mut seeds = self
            .seeds
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        Box::new(Seeded(SmallRng::seed_from_u64(seeds.next_u64())))
    }
}

struct Seeded(SmallRng);

impl Entropy for Seeded {
    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}
