//! The quota of an extension on one node: requests in flight and their bytes.

use crate::limits::{EXTENSION_CALL_BYTES_MAX, EXTENSION_CALLS_MAX};

/// The requests in flight of an extension, and their bytes.
#[derive(Debug, Default)]
pub struct Quota {
    requests: usize,
    bytes: usize,
}

impl Quota {
    /// Takes a slot for a request, if the quota allows. A request always gets a slot if no other is in flight.
    pub fn take(&mut self, bytes: usize) -> bool {
        let sum = self.bytes.saturating_add(bytes);
        let fits = self.requests == 0 || sum <= EXTENSION_CALL_BYTES_MAX;
        if self.requests >= EXTENSION_CALLS_MAX || !fits {
            return false;
        }
        self.requests += 1;
        self.bytes = sum;
        true
    }

    /// Releases the slot of a request whose handler has ended.
    pub fn release(&mut self, bytes: usize) {
        self.requests = self.requests.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_bounded_and_a_released_slot_is_free_again() {
        let mut quota = Quota::default();
        assert!((0..EXTENSION_CALLS_MAX).all(|_| quota.take(1)));
        assert!(!quota.take(0));
        quota.release(1);
        assert!(quota.take(1));
        assert!(!quota.take(1));
    }

    #[test]
    fn bytes_are_bounded_and_the_first_request_always_fits() {
        let mut quota = Quota::default();
        assert!(quota.take(EXTENSION_CALL_BYTES_MAX + 1));
        assert!(!quota.take(0), "it is over already");
        quota.release(EXTENSION_CALL_BYTES_MAX + 1);
        assert!(quota.take(EXTENSION_CALL_BYTES_MAX - 1));
        assert!(!quota.take(2));
        assert!(quota.take(1));
        quota.release(EXTENSION_CALL_BYTES_MAX - 1);
        assert!(quota.take(2));
    }
}
