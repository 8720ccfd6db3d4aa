//! Random numbers for request ids and for the jitter of delays.

use std::fmt;
use std::sync::{Mutex, PoisonError};

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::version::RequestId;
use rand::rngs::{StdRng, SysRng};
use rand::{Rng, SeedableRng};

/// The default generator, seeded once by the operating system.
pub(crate) struct SystemEntropy(StdRng);

impl SystemEntropy {
    /// Creates the generator; returns `None` if the operating system provides no seed.
    pub(crate) fn new() -> Option<Self> {
        StdRng::try_from_rng(&mut SysRng).ok().map(Self)
    }
}

impl Entropy for SystemEntropy {
    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}

/// Random source shared by all parts of a client.
pub(crate) struct SharedEntropy(Mutex<Box<dyn Entropy + Send>>);

impl SharedEntropy {
    pub(crate) fn new(source: Box<dyn Entropy + Send>) -> Self {
        Self(Mutex::new(source))
    }

    /// Generates a unique id for a write; all retries of the write use this id.
    pub(crate) fn request_id(&self) -> RequestId {
        RequestId::new(self.lock().next_u128())
    }

    /// Generates a seed for the jitter of one request's backoff delays.
    pub(crate) fn seed(&self) -> u64 {
        self.lock().next_u64()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Box<dyn Entropy + Send>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entropy for &SharedEntropy {
    fn next_u64(&mut self) -> u64 {
        self.lock().next_u64()
    }
}

impl fmt::Debug for SharedEntropy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SharedEntropy(…)")
    }
}
