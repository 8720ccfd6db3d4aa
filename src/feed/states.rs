//! The quorum gets of a page: how many keys to read at once, and at which key the page ends.
//!
//! A change log has no values, so each changed key is read. The result, with its siblings and context, is the key's
//! *state*.

use crate::admission::usage::{ExpectedLen, Piece, Pieces};
use crate::limits::WATCH_BYTES_MAX;
use crate::message::client::{ClientReply, Got, RequestError};

/// The bytes that a sibling takes in a reply besides its value and attributes.
const SIBLING_OVERHEAD: usize = 16;

/// The states read so far for a page. They total at most `WATCH_BYTES_MAX` bytes, unless the first alone is larger.
#[derive(Debug)]
pub struct PageStates {
    pub states: Vec<Got>,
    /// The bytes of all keys and states that were read, also of a state that did not fit.
    bytes: usize,
}

/// What the result of one get means for its page.
#[derive(Debug, PartialEq, Eq)]
pub enum StateOutcome {
    Added,
    /// The page ends before this key, whose state does not fit, or whose get has failed.
    PageEnded,
    /// The key is the page's first, and no reachable owner has its logged write.
    Unreplicated,
    /// The key is the page's first, and its get has failed.
    Failed(RequestError),
}

impl PageStates {
    pub fn with_capacity(keys: usize) -> Self {
        Self { states: Vec::with_capacity(keys), bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sizes the next batch of concurrent gets (a *piece*). `unread` has the expected size of each remaining key's
    /// state, and `has_memory` tells whether the client's memory budget allows that many more bytes.
    ///
    /// Returns `None` if the batch would exceed the page's size or the client's budget. An empty page always gets a
    /// batch, so that the watch makes progress.
    pub fn next_piece(
        &self,
        unread: impl Iterator<Item = ExpectedLen>,
        has_memory: impl FnOnce(usize) -> bool,
    ) -> Option<Piece> {
        let room = WATCH_BYTES_MAX.saturating_sub(self.bytes);
        let read_so_far = Pieces { keys: self.states.len(), bytes: self.bytes };
        let piece = read_so_far.next(unread, room);
        if self.states.is_empty() || (piece.bytes <= room && has_memory(piece.bytes)) { Some(piece) } else { None }
    }

    /// Adds the result of the quorum get for the page's next key. Only a failure of the first key is passed on. A later
    /// failure just ends the page, so the client gets the earlier keys, and the next page retries the failed key.
    pub fn add(&mut self, key: &[u8], result: Result<Got, RequestError>) -> StateOutcome {
        self.bytes += key.len() + result.as_ref().map_or(0, len_of);
        let is_first = self.states.is_empty();
        match result {
            Ok(state) if is_first || self.bytes <= WATCH_BYTES_MAX => {
                self.states.push(state);
                StateOutcome::Added
            }
            Err(RequestError::NotCaughtUp { .. }) if is_first => StateOutcome::Unreplicated,
            Err(error) if is_first => StateOutcome::Failed(error),
            Ok(_) | Err(_) => StateOutcome::PageEnded,
        }
    }
}

/// The state for an event, from the coordinator's reply to the get of its key.
pub fn state_of_reply(reply: Result<ClientReply, RequestError>) -> Result<Got, RequestError> {
    match reply {
        Ok(reply) => reply.into_got().map_err(RequestError::bad_reply),
        // One key with too many siblings must not stop the feed. The event gets the siblings that the error carries,
        // with a context that covers only those siblings.
        Err(RequestError::RecordTooLarge { values, context, .. }) => {
            Ok(Got { values, context, explain: None, from_fallbacks: false, version: None })
        }
        // The watch chose the get's context and quorum itself, so these errors are not the client's fault: the
        // coordinator and this node disagree on the bucket's metadata. Return an error that the client retries.
        Err(RequestError::BadContext(_) | RequestError::BadQuorum { .. }) => Err(RequestError::overloaded()),
        Err(error) => Err(error),
    }
}

/// The approximate bytes of a state in a reply.
fn len_of(state: &Got) -> usize {
    let mut len = state.context.len();
    for sibling in &state.values {
        len += SIBLING_OVERHEAD + sibling.value.len();
        if let Some(attributes) = &sibling.attributes {
            len += attributes.len();
        }
    }
    len
}

#[cfg(test)]
mod tests {
    use std::iter::repeat;

    use bytes::Bytes;

    use super::*;
    use crate::message::client::Sibling;

    fn state(len: usize) -> Got {
        let values = vec![Sibling { value: vec![0; len].into(), attributes: None, expires_ms: None }];
        Got { values, context: Bytes::new(), explain: None, from_fallbacks: false, version: None }
    }

    #[test]
    fn only_the_first_state_may_exceed_the_size_of_a_page() {
        let mut page = PageStates::with_capacity(2);
        assert_eq!(page.add(b"a", Ok(state(WATCH_BYTES_MAX))), StateOutcome::Added);
        assert_eq!(page.add(b"b", Ok(state(1))), StateOutcome::PageEnded);
        assert_eq!(page.states.len(), 1);
    }

    #[test]
    fn a_failed_get_fails_only_a_page_without_states() {
        let mut page = PageStates::with_capacity(2);
        assert_eq!(page.add(b"a", Err(RequestError::NotCaughtUp { asked: 2 })), StateOutcome::Unreplicated);
        assert_eq!(page.add(b"a", Err(RequestError::overloaded())), StateOutcome::Failed(RequestError::overloaded()));
        page.add(b"a", Ok(state(1)));
        assert_eq!(page.add(b"b", Err(RequestError::overloaded())), StateOutcome::PageEnded);
    }

    #[test]
    fn later_keys_are_read_only_if_the_page_and_the_client_have_room() {
        let large = |len| repeat(ExpectedLen::Large(len));
        let mut page = PageStates::with_capacity(2);
        assert_eq!(page.next_piece(large(2 * WATCH_BYTES_MAX), |_| false).unwrap().keys, 1);
        page.add(b"a", Ok(state(1)));
        assert_eq!(page.next_piece(large(WATCH_BYTES_MAX / 4), |_| true).unwrap().keys, 3);
        assert_eq!(page.next_piece(large(WATCH_BYTES_MAX / 4), |_| false), None);
        assert_eq!(page.next_piece(large(WATCH_BYTES_MAX), |_| true), None);
    }
}
