//! Random numbers.

use std::sync::Mutex;

use cartwheel::entropy::Entropy;
use rand::rngs::{SmallRng, SysRng};
use rand::{Rng, SeedableRng, TryRng};

/// Source of random generators, one for each part of a node.
pub trait EntropySource: Send + Sync {
    fn fork(&self) -> Box<dyn Entropy + Send>;
}

/// Takes every random number from the operating system, because origins must never repeat, not even on a machine that
/// was cloned from a snapshot.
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
        // Without randomness no origin can be created, and the node is unsafe. The supervisors restart the actor after
        // this panic until the restart budget is spent, which ends the node.
        SysRng.try_next_u64().expect("the operating system gives random numbers")
    }
}

/// Generators that derive from one seed.
#[derive(Debug)]
pub struct SeededEntropy {
    seeds: Mutex<SmallRng>,
}

impl SeededEntropy {
    pub fn new(seed: u64) -> Self {
        Self { seeds: Mutex::new(SmallRng::seed_from_u64(seed)) }
    }
}

impl EntropySource for SeededEntropy {
    fn fork(&self) -> Box<dyn Entropy + Send> {
        let mut seeds = self.seeds.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        Box::new(Seeded(SmallRng::seed_from_u64(seeds.next_u64())))
    }
}

struct Seeded(SmallRng);

impl Entropy for Seeded {
    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}
