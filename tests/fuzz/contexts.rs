//! Contexts, with and without a valid seal.

#![no_main]

use std::hash::Hasher;

use cartwheel::key::BucketId;
use cartwheel::version::{Context, ContextSecret};
use siphasher::sip128::{Hasher128, SipHasher24};

/// The context of the empty key in bucket 0, under a secret of zeros.
fn sealed(body: &[u8]) -> Vec<u8> {
    let mut hasher = SipHasher24::new_with_key(&[0; 16]);
    hasher.write(&[0; 12]);
    hasher.write(body);
    [&[1][..], &hasher.finish128().as_bytes(), body].concat()
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let secret = ContextSecret::new([0; 16]);
    let open = |bytes: &[u8]| Context::open(bytes, &secret, BucketId(0), b"");
    let _ = open(bytes);
    if let Ok(context) = open(&sealed(bytes)) {
        let again = context.seal(&secret, BucketId(0), b"");
        assert_eq!(open(&again), Ok(context));
    }
    let empty = Context::default().seal(&secret, BucketId(0), b"");
    assert_eq!(sealed(&empty[17..]), empty, "the seal has changed");
});
