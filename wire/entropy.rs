//! Random numbers, which the core always receives as an argument.

/// Source of random numbers: the operating system in production, a seeded generator in the simulation.
pub trait Entropy {
    fn next_u64(&mut self) -> u64;

    fn next_u128(&mut self) -> u128 {
        (u128::from(self.next_u64()) << 64) | u128::from(self.next_u64())
    }
}
