//! The compression of values between zones (PEER_MESSAGES.md, "Compressed values").
//!
//! Each value is deflated by itself (RFC 1951). If two values shared a dictionary, the length of a frame under TLS would
//! tell the writer of one value about the other (Kelsey, "Compression and Information Leakage of Plaintext", 2002).
//!
//! ```text
//!   marker u8 | plain length u32 | plain bytes | value length u32 | deflated length u32 | deflated value | plain length u32 | …
//! ```

use std::ops::{Range, RangeInclusive};

use bytes::{Buf, BufMut, Bytes};
use cartwheel::version::Record;
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;

/// Neither a record nor MessagePack begins with this byte.
const MARKER: u8 = 0xc1;

/// A shorter value fits into one packet anyway, and a longer one would hold up its shard for over some milliseconds.
const VALUE_LENS: RangeInclusive<usize> = 1024..=256 * 1024;

/// The most bytes that one burst deflates, in some 20 ms. A shard with more to send sends the rest as it is.
const BURST_BYTES_MAX: usize = 1024 * 1024;

/// Higher levels take twice the time for a few per cent.
const LEVEL: u8 = 4;

/// A value is deflated only if its first bytes shrink by a tenth, which saves the work on images and ciphertext.
const SAMPLE_LEN: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a compressed value is malformed")]
pub struct MalformedValue;

/// Compresses the records and requests of one burst. A record that goes to several peers is compressed once.
#[derive(Debug, Default)]
pub struct Compressor {
    /// Each input keeps its buffer alive, so its address names it.
    done: Vec<(Bytes, Bytes)>,
    /// The bytes of all inputs in `done`, each as far as it may be deflated.
    input_bytes: usize,
    /// The bytes by which the results were shorter than their inputs.
    pub saved_bytes: u64,
}

impl Compressor {
    /// Compresses each value of an encoded record.
    pub fn record(&mut self, record: &mut Bytes) {
        self.compress(record, values_of);
    }

    /// Compresses the encoded request of a client, which has one value.
    pub fn request(&mut self, body: &mut Bytes) {
        self.compress(body, |body| Vec::from_iter(std::iter::once(0..body.len())));
    }

    fn compress(&mut self, plain: &mut Bytes, values: fn(&Bytes) -> Vec<Range<usize>>) {
        if plain.len() < *VALUE_LENS.start() {
            return;
        }
        let is_same = |(known, _): &&(Bytes, Bytes)| known.as_ptr() == plain.as_ptr() && known.len() == plain.len();
        let compressed = match self.done.iter().find(is_same) {
            Some((_, compressed)) => compressed.clone(),
            None if self.input_bytes >= BURST_BYTES_MAX => return,
            None => {
                self.input_bytes += plain.len().min(*VALUE_LENS.end());
                let compressed = compressed(plain, values(plain));
                self.done.push((plain.clone(), compressed.clone()));
                compressed
            }
        };
        self.saved_bytes += (plain.len() - compressed.len()) as u64;
        *plain = compressed;
    }
}

/// Where the values are in an encoded record, in order. A decoded value is a slice of the record's buffer.
fn values_of(encoded: &Bytes) -> Vec<Range<usize>> {
    let Ok(record) = Record::decode(encoded) else {
        return Vec::new();
    };
    let mut ranges = Vec::new();
    for value in record.versions().iter().filter_map(|version| version.bytes()) {
        if let Some(start) = value.as_ptr().addr().checked_sub(encoded.as_ptr().addr())
            && start + value.len() <= encoded.len()
        {
            ranges.push(start..start + value.len());
        }
    }
    ranges.sort_by_key(|range| range.start);
    ranges
}

/// `plain` with these ranges deflated, or `plain` itself unless that is shorter. One value's worth of bytes is deflated
/// at most, however many siblings a record has.
fn compressed(plain: &Bytes, values: Vec<Range<usize>>) -> Bytes {
    let mut out = vec![MARKER];
    let mut copied = 0;
    let mut budget = *VALUE_LENS.end();
    for range in values {
        let value = &plain[range.clone()];
        if !VALUE_LENS.contains(&value.len()) || value.len() > budget || !is_compressible(value) {
            continue;
        }
        budget -= value.len();
        put_part(&mut out, &plain[copied..range.start]);
        out.put_u32(value.len() as u32);
        put_part(&mut out, &compress_to_vec(value, LEVEL));
        copied = range.end;
    }
    if copied == 0 {
        return plain.clone();
    }
    put_part(&mut out, &plain[copied..]);
    if out.len() < plain.len() { out.into() } else { plain.clone() }
}

fn is_compressible(value: &[u8]) -> bool {
    value.len() < 4 * SAMPLE_LEN || compress_to_vec(&value[..SAMPLE_LEN], 1).len() < SAMPLE_LEN / 10 * 9
}

fn put_part(out: &mut Vec<u8>, part: &[u8]) {
    out.put_u32(part.len() as u32);
    out.put_slice(part);
}

/// Restores a record or a request that a [`Compressor`] has compressed, and leaves any other as it is.
pub fn decompress(bytes: &mut Bytes) -> Result<(), MalformedValue> {
    if bytes.first() != Some(&MARKER) {
        return Ok(());
    }
    let mut rest = bytes.slice(1..);
    let mut plain = take_part(&mut rest)?.to_vec();
    let mut inflated = 0;
    while !rest.is_empty() {
        let len = rest.try_get_u32().map_err(|_| MalformedValue)? as usize;
        inflated += len;
        if !VALUE_LENS.contains(&len) || inflated > *VALUE_LENS.end() {
            return Err(MalformedValue);
        }
        let value = decompress_to_vec_with_limit(&take_part(&mut rest)?, len).map_err(|_| MalformedValue)?;
        if value.len() != len {
            return Err(MalformedValue);
        }
        plain.extend_from_slice(&value);
        plain.extend_from_slice(&take_part(&mut rest)?);
    }
    *bytes = plain.into();
    Ok(())
}

fn take_part(rest: &mut Bytes) -> Result<Bytes, MalformedValue> {
    match rest.try_get_u32() {
        Ok(len) if len as usize <= rest.len() => Ok(rest.split_to(len as usize)),
        _ => Err(MalformedValue),
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};

    use super::*;

    fn noise(len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        rand::rngs::StdRng::seed_from_u64(1).fill_bytes(&mut bytes);
        bytes
    }

    fn text(len: usize) -> Vec<u8> {
        (0..).flat_map(|number| format!("{{\"item\":{number}}},").into_bytes()).take(len).collect()
    }

    #[test]
    fn a_request_is_restored_exactly_and_is_compressed_only_if_that_pays() {
        for (plain, shrinks) in
            [(text(10_000), true), (text(1000), false), (text(300_000), false), (noise(10_000), false)]
        {
            let plain = Bytes::from([&[0x97], &plain[..]].concat());
            let (mut compressor, mut sent) = (Compressor::default(), plain.clone());
            compressor.request(&mut sent);
            assert_eq!(sent.len() < plain.len() / 4, shrinks, "{} of {} bytes", sent.len(), plain.len());
            assert_eq!(compressor.saved_bytes, (plain.len() - sent.len()) as u64);
            decompress(&mut sent).unwrap();
            assert_eq!(sent, plain);
        }
    }

    #[test]
    fn the_length_does_not_tell_whether_one_value_repeats_another() {
        let secret = [noise(512), text(1536)].concat();
        let other = [noise(1024)[512..].to_vec(), text(1536)].concat();
        let alone = |value: &[u8]| compress_to_vec(value, LEVEL).len();
        let beside_secret = |guess: &[u8]| {
            let both = Bytes::from([&secret, guess].concat());
            compressed(&both, vec![0..2048, 2048..4096]).len() - alone(guess)
        };
        assert_eq!(beside_secret(&secret), beside_secret(&other));
    }

    #[test]
    fn a_burst_deflates_a_bounded_number_of_bytes() {
        let mut compressor = Compressor::default();
        let mut bodies = Vec::from_iter((0..12).map(|_| Bytes::from(text(BURST_BYTES_MAX / 8))));
        for body in &mut bodies {
            compressor.request(body);
        }
        assert_eq!(bodies.iter().filter(|body| body[0] == MARKER).count(), 8);
    }

    #[test]
    fn a_truncated_value_is_refused() {
        let mut sent = Bytes::from(text(2000));
        Compressor::default().request(&mut sent);
        for len in (1..sent.len()).filter(|len| *len != 5) {
            assert_eq!(decompress(&mut sent.slice(..len)), Err(MalformedValue), "{len} bytes");
        }
    }
}
