//! The cursors of listings and scans as clients get them: encrypted and authenticated.
//!
//! ```text
//!   nonce (16 bytes) | XChaCha20-Poly1305 of the cursor
//! ```
//!
//! A listing may end at a key of another bucket, which its client must not learn. The nonce is a keyed hash of the
//! cursor (a synthetic IV: Rogaway and Shrimpton, Eurocrypt 2006), so sealing needs no random numbers.

use std::hash::Hasher;

use bytes::Bytes;
use chacha20poly1305::aead::Aead;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, XNonce};
use siphasher::sip128::{Hasher128, SipHasher24};

use super::ContextSecret;
use cartwheel_wire::listing::CursorError;

const NONCE_LEN: usize = 16;
const TAG_LEN: usize = 16;

impl ContextSecret {
    /// Encrypts a cursor. An empty cursor, which ends a listing, stays empty.
    pub fn seal_cursor(&self, cursor: &[u8]) -> Bytes {
        if cursor.is_empty() {
            return Bytes::new();
        }
        let nonce = self.derive(b"nonce of a cursor", cursor);
        // Only a plaintext of 256 GiB fails.
        let sealed = self.cipher().encrypt(&padded(&nonce), cursor).unwrap_or_default();
        [&nonce[..], &sealed].concat().into()
    }

    /// Decrypts a cursor. Fails unless [`Self::seal_cursor`] has made it with an accepted secret.
    pub fn open_cursor(&self, sealed: &[u8]) -> Result<Bytes, CursorError> {
        match sealed.split_first_chunk() {
            _ if sealed.is_empty() => Ok(Bytes::new()),
            Some((nonce, rest)) if rest.len() > TAG_LEN => {
                let cursor = self.accepted().find_map(|secret| secret.cipher().decrypt(&padded(nonce), rest).ok());
                cursor.map(Bytes::from).ok_or(CursorError::Damaged)
            }
            _ => Err(CursorError::TooShort { len: sealed.len() as u64, len_min: (NONCE_LEN + TAG_LEN + 1) as u64 }),
        }
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        let mut key = [0; 32];
        for (half, number) in key.chunks_mut(16).zip(0..) {
            half.copy_from_slice(&self.derive(b"key of the cursors", &[number]));
        }
        XChaCha20Poly1305::new(&key.into())
    }

    /// A keyed hash. It can't equal a context's signature: parsed as a context, each `purpose` has an impossible key
    /// length.
    fn derive(&self, purpose: &[u8], input: &[u8]) -> [u8; 16] {
        let mut hasher = SipHasher24::new_with_key(&self.signing);
        hasher.write(purpose);
        hasher.write(input);
        hasher.finish128().as_bytes()
    }
}

fn padded(nonce: &[u8; NONCE_LEN]) -> XNonce {
    let mut padded = XNonce::default();
    padded[..NONCE_LEN].copy_from_slice(nonce);
    padded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_cursor_hides_its_key_and_opens_only_unchanged_in_its_cluster() {
        let secret = ContextSecret::new([1; 16]);
        let sealed = secret.seal_cursor(b"session:1234");
        assert!(!sealed.windows(7).any(|bytes| bytes == b"session"));
        assert_eq!(secret.open_cursor(&sealed).unwrap(), b"session:1234"[..]);
        assert_eq!(ContextSecret::new([2; 16]).open_cursor(&sealed), Err(CursorError::Damaged));
        assert!(ContextSecret::new([2; 16]).accepting([1; 16]).open_cursor(&sealed).is_ok());
        for at in 0..sealed.len() {
            let mut flipped = sealed.to_vec();
            flipped[at] ^= 1;
            assert!(secret.open_cursor(&flipped).is_err() && secret.open_cursor(&sealed[..at.max(1)]).is_err());
        }
    }
}
