//! The size of the buffer into which a client's connection is read. No share of memory counts spare capacity, and a
//! node has thousands of connections, so a buffer grows only for a long request and shrinks after it.

use bytes::BytesMut;
use cartwheel::limits::MEMORY_UNIT;

/// The bytes of input buffer, and of output buffer, that an idle connection may keep.
pub(super) const KEPT_BUFFER_LEN: usize = 16 * 1024;

/// Makes room for a socket read. A full buffer doubles.
pub fn grow_input(buffer: &mut BytesMut) {
    if buffer.capacity() - buffer.len() < KEPT_BUFFER_LEN / 8 {
        buffer.reserve(KEPT_BUFFER_LEN);
    }
}

/// Frees a grown buffer once a parser has taken requests from it. `peak_len` is the greatest length that the
/// caller has seen since the buffer was last freed.
pub fn shrink_input(buffer: &mut BytesMut, peak_len: &mut usize) {
    if *peak_len <= KEPT_BUFFER_LEN || buffer.len() == *peak_len {
        return;
    }
    // Copying a long pipeline after each of its requests would take quadratic time.
    if buffer.len() < MEMORY_UNIT.max(*peak_len / 2) {
        // Without a copy, the remaining bytes would keep the whole allocation alive.
        *buffer = BytesMut::from(&buffer[..]);
        *peak_len = buffer.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_behind_a_long_request_does_not_keep_its_allocation() {
        let mut buffer = BytesMut::zeroed(60_010);
        let request = buffer.split_to(60_000).freeze();
        shrink_input(&mut buffer, &mut 60_010);
        assert!(request.is_unique());
        grow_input(&mut buffer);
        assert_eq!((buffer.len(), buffer.capacity()), (10, 10 + KEPT_BUFFER_LEN));
    }
}
