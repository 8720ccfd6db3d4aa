//! The addresses of a peer, which the link to that peer tries one after another.

/// The known addresses of a peer, and the one that its link uses.
#[derive(Clone, Debug)]
pub struct PeerAddresses {
    known: Vec<String>,
    at: usize,
}

impl PeerAddresses {
    /// Starts with the first address in `known`.
    pub fn new(known: &[&str]) -> Self {
        let known = known.iter().copied().map(str::to_owned).collect();
        Self { known, at: 0 }
    }

    /// The address of the current connection, or of the next connection attempt.
    pub fn current(&self) -> &str {
        self.known.get(self.at).map_or("", String::as_str)
    }

    /// Replaces the known addresses. Returns whether the link has to switch addresses. A link that is up keeps its
    /// address if the address is still known; a link that is down tries a new address first.
    pub fn replace(&mut self, known: &[&str], is_up: bool) -> bool {
        if self.known.iter().map(String::as_str).eq(known.iter().copied()) {
            return false;
        }
        let kept = known.iter().position(|address| *address == self.current());
        let new = known.iter().position(|address| self.position(address).is_none());
        let at = if is_up { kept.or(new) } else { new.or(kept) };
        *self = Self::new(known);
        self.at = at.unwrap_or(0);
        Some(self.at) != kept
    }

    /// Adds an address for the next attempt, until the next [`Self::replace`]. Returns false for a known address.
    pub fn add(&mut self, address: &str) -> bool {
        if self.position(address).is_some() {
            return false;
        }
        self.at = self.known.len();
        self.known.push(address.to_owned());
        true
    }

    /// Notes that the peer has replied at an address. Returns false if the address is no longer a known address.
    pub fn reached(&mut self, address: &str) -> bool {
        let at = self.position(address);
        self.at = at.unwrap_or(self.at);
        at.is_some()
    }

    /// Notes that the peer was not reached at an address. Returns whether another address is left to try before the
    /// link backs off.
    pub fn failed(&mut self, address: &str) -> bool {
        if self.current() != address {
            return false;
        }
        self.at = (self.at + 1) % self.known.len().max(1);
        self.at != 0
    }

    fn position(&self, address: &str) -> Option<usize> {
        self.known.iter().position(|known| known == address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_tries_every_address_before_it_backs_off() {
        let mut addresses = PeerAddresses::new(&["saved", "named"]);
        assert!(addresses.failed("saved"));
        assert_eq!(addresses.current(), "named");
        assert!(!addresses.failed("named"));
        assert_eq!(addresses.current(), "saved");
        assert!(!PeerAddresses::new(&["only"]).failed("only"));
    }

    #[test]
    fn an_added_address_is_tried_next_and_the_others_stay() {
        let mut addresses = PeerAddresses::new(&["saved"]);
        assert!(addresses.add("new") && !addresses.add("new"));
        assert_eq!(addresses.current(), "new");
        addresses.failed("new");
        assert_eq!(addresses.current(), "saved");
    }

    #[test]
    fn a_link_that_is_up_stays_while_its_address_is_known() {
        let mut addresses = PeerAddresses::new(&["saved", "named"]);
        assert!(addresses.reached("named"));
        assert!(!addresses.replace(&["new", "saved", "named"], true));
        assert_eq!(addresses.current(), "named");
        assert!(addresses.replace(&["new"], true));
        assert!(!addresses.reached("named"));
        assert_eq!(addresses.current(), "new");
    }

    #[test]
    fn a_link_that_is_down_tries_a_new_address_first() {
        let mut addresses = PeerAddresses::new(&["saved"]);
        assert!(addresses.replace(&["saved", "named"], false));
        assert!(!addresses.failed("saved"), "an attempt from before");
        assert!(!addresses.replace(&["saved", "named"], false));
        assert_eq!(addresses.current(), "named");
    }
}
