//! Context: the writes that a client has seen of one key, signed for that key (rule 2).
//!
//! ```text
//!   format u8 = 1 | SipHash-2-4 128-bit signature | MessagePack [ counters, dots, stamp, dedup ids, observed? ]
//! ```
//!
//! The signature is keyed with the cluster's secret and covers bucket id, key and entries.
//! The key's hash would not do: it is not cryptographic, and two keys with one hash would accept each other's contexts.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hasher;

use bytes::Bytes;
use siphasher::sip128::{Hasher128, SipHasher24};

use super::fields::{DOT_LEN_MAX, FieldReader, FieldWriter};
use super::{DedupIds, History, SecretDigest, Stamp};
use crate::bucket::{Bucket, ValueType};
use crate::key::BucketId;
use crate::limits::{CONTEXT_LEN_MAX, CONTEXT_LEN_MIN, MAP_CONTEXT_LEN_MAX};
use crate::message::messagepack::Malformed;
use crate::node::ClusterId;
use crate::version::ContextError;

const FORMAT: u8 = 1;
const BODY_AT: usize = CONTEXT_LEN_MIN;
const FIELDS: u32 = 4;

/// The maximum encoded size of a context, not counting its dots and dedup ids.
const REST_LEN: usize = 24;

/// The dots that a client has seen, and the greatest stamp of those writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    pub history: History,
    pub stamp: Stamp,
    /// Ids that a write with this context adds to the record's dedup ids, besides the ids of the versions it replaces.
    /// The set holds the dedup ids that the client has read, and the ids of the retried writes that the context covers.
    /// After a read of a buffered bucket or of too few owners, the set also holds the ids of all other values read.
    pub dedup_ids: DedupIds,
    /// For a counter or a map, how far the client has seen each run of increments, which dots can't express.
    pub observed: Option<Bytes>,
}

/// The cluster's secret, with which contexts are signed. `Debug` does not print the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct ContextSecret {
    pub(super) signing: [u8; 16],
    second: Option<[u8; 16]>,
}

impl ContextSecret {
    pub fn new(bytes: [u8; 16]) -> Self {
        Self { signing: bytes, second: None }
    }

    /// Also accepts the contexts and cursors of a second secret, while the cluster changes its secret.
    #[must_use]
    pub fn accepting(self, second: [u8; 16]) -> Self {
        Self { second: Some(second), ..self }
    }

    /// The signing secret, and then the second one.
    pub fn accepted(&self) -> impl Iterator<Item = Self> {
        [self.signing].into_iter().chain(self.second).map(Self::new)
    }

    fn seal(&self, bucket: BucketId, key: &[u8], body: &[u8]) -> [u8; 16] {
        let mut hasher = SipHasher24::new_with_key(&self.signing);
        hasher.write(&bucket.0.to_be_bytes());
        hasher.write(&(key.len() as u64).to_be_bytes());
        hasher.write(key);
        hasher.write(body);
        hasher.finish128().as_bytes()
    }
}

impl fmt::Debug for ContextSecret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("ContextSecret(…)")
    }
}

impl Context {
    /// Adds the history or ballot of an entry of a change log.
    pub fn join_outline(&mut self, outline: &[u8]) {
        let mut fields = FieldReader::new(outline);
        self.history.join(&fields.history().unwrap_or_default());
        self.stamp = self.stamp.max(Stamp(fields.number().unwrap_or(0)));
    }

    /// Encodes the context and signs it for a key.
    pub fn seal(&self, secret: &ContextSecret, bucket: BucketId, key: &[u8]) -> Bytes {
        let mut header = Vec::with_capacity(self.encoded_len_max());
        header.resize(BODY_AT, FORMAT);
        let mut fields = FieldWriter::after(header);
        fields.tuple(FIELDS + u32::from(self.observed.is_some()));
        fields.history(&self.history, |_| true);
        fields.number(self.stamp.0);
        fields.bytes(&self.dedup_ids.to_bytes());
        self.observed.iter().for_each(|observed| fields.bytes(observed));
        let mut bytes = fields.into_vec();
        let seal = secret.seal(bucket, key, &bytes[BODY_AT..]);
        bytes[1..BODY_AT].copy_from_slice(&seal);
        bytes.into()
    }

    /// Verifies and decodes a context. Empty bytes are the empty context.
    pub fn open(bytes: &[u8], secret: &ContextSecret, bucket: BucketId, key: &[u8]) -> Result<Self, ContextError> {
        Self::open_within(CONTEXT_LEN_MAX, bytes, secret, bucket, key)
    }

    /// Like [`open`](Self::open), with the limit of length for the type of the bucket.
    pub fn open_in(bucket: &Bucket, bytes: &[u8], secret: &ContextSecret, key: &[u8]) -> Result<Self, ContextError> {
        let len_max = if bucket.value_type == ValueType::Map { MAP_CONTEXT_LEN_MAX } else { CONTEXT_LEN_MAX };
        Self::open_within(len_max, bytes, secret, bucket.id, key)
    }

    fn open_within(
        len_max: usize,
        bytes: &[u8],
        secret: &ContextSecret,
        bucket: BucketId,
        key: &[u8],
    ) -> Result<Self, ContextError> {
        let len = bytes.len();
        match len {
            0 => return Ok(Self::default()),
            1..BODY_AT => return Err(ContextError::TooShort { len: len as u64 }),
            _ if len > len_max => return Err(ContextError::too_long(len)),
            _ => {}
        }
        if bytes[0] != FORMAT {
            return Err(ContextError::UnknownFormat { format: bytes[0] });
        }
        if secret.accepted().all(|secret| secret.seal(bucket, key, &bytes[BODY_AT..]) != bytes[1..BODY_AT]) {
            return Err(ContextError::Seal);
        }
        Self::parse(&bytes[BODY_AT..])
    }

    fn parse(body: &[u8]) -> Result<Self, ContextError> {
        let context = Self::read_fields(FieldReader::new(body));
        context.ok().flatten().ok_or(ContextError::Seal)
    }

    /// Returns `None` if the dedup ids are invalid.
    fn read_fields(mut fields: FieldReader<'_>) -> Result<Option<Self>, Malformed> {
        let has_observed = fields.clone().list()? > FIELDS;
        fields.tuple(FIELDS + u32::from(has_observed))?;
        let history = fields.history()?;
        let stamp = Stamp(fields.number()?);
        let dedup_ids = DedupIds::from_bytes(fields.bytes()?);
        let observed = has_observed.then(|| fields.bytes()).transpose()?.map(Bytes::copy_from_slice);
        fields.end()?;
        Ok(dedup_ids.map(|dedup_ids| Self { history, stamp, dedup_ids, observed }))
    }

    /// An upper bound on the context's encoded length.
    fn encoded_len_max(&self) -> usize {
        BODY_AT + self.history.len() * DOT_LEN_MAX + REST_LEN + self.dedup_ids.encoded_len()
    }

    /// This context without its dedup ids, which differ between the reads of an unchanged key.
    #[must_use]
    pub fn without_dedup_ids(self) -> Self {
        Self { dedup_ids: DedupIds::default(), ..self }
    }

    /// This context of an acknowledged write, without the dots and dedup ids of the values that the write and its
    /// predecessors have replaced. The result still replaces the write.
    #[must_use]
    pub fn without_replaced(self) -> Self {
        let newest: BTreeMap<_, _> = self.history.dots().map(|dot| (dot.origin, dot)).collect();
        let mut history = History::new();
        self.history.covered().for_each(|(origin, counter)| history.cover(origin, counter));
        newest.into_values().for_each(|dot| history.insert(dot));
        Self { history, ..self }.without_dedup_ids()
    }

    /// Whether the context covers no dot.
    pub fn is_empty(&self) -> bool {
        self.history.is_empty()
    }
}

/// Domain separator. The signed bytes of a context begin with a bucket id and a key length. Parsed as a context, this
/// text has an impossible key length, so no digest can equal the signature of a context.
const PURPOSE: &[u8] = b"digest of the secret";

/// The same for the secrets of access keys.
const ACCESS_KEY_PURPOSE: &[u8] = b"secret of an access key";

impl ContextSecret {
    pub fn digest(&self, cluster: ClusterId) -> SecretDigest {
        let mut hasher = SipHasher24::new_with_key(&self.signing);
        hasher.write(PURPOSE);
        hasher.write(&cluster.0.to_be_bytes());
        SecretDigest(hasher.finish128().as_bytes())
    }

    /// The secret of a user's access key: 128 bits in hexadecimal. A signature's check needs the secret itself, so nodes
    /// derive it, and neither the metadata nor a backup has it.
    pub fn of_access_key(&self, user: &str, id: &str) -> String {
        let mut hasher = SipHasher24::new_with_key(&self.signing);
        for part in [ACCESS_KEY_PURPOSE, id.as_bytes(), b":", user.as_bytes()] {
            hasher.write(part);
        }
        format!("{:032x}", u128::from_be_bytes(hasher.finish128().as_bytes()))
    }
}

#[cfg(test)]
mod tests {

    use super::super::{Dot, Origin, RequestId};
    use super::*;

    const BUCKET: BucketId = BucketId(4);

    fn secret() -> ContextSecret {
        ContextSecret::new([7; 16])
    }

    fn example() -> Context {
        let mut context = Context::default();
        context.history.cover(Origin(9), 5);
        context.history.insert(Dot { origin: Origin(2), counter: 8 });
        context.stamp = Stamp(3);
        context.dedup_ids.insert(RequestId::new(7 << 64));
        context
    }

    fn open(bytes: &[u8], key: &[u8]) -> Result<Context, ContextError> {
        Context::open(bytes, &secret(), BUCKET, key)
    }

    #[test]
    fn a_context_is_valid_for_its_own_key_only() {
        let sealed = example().seal(&secret(), BUCKET, b"cart");
        assert_eq!(open(&sealed, b"cart"), Ok(example()));
        assert_eq!(open(&sealed, b"other"), Err(ContextError::Seal));
        let foreign = Context::open(&sealed, &secret(), BucketId(5), b"cart");
        assert_eq!(foreign, Err(ContextError::Seal));
        let stranger = ContextSecret::new([8; 16]);
        let forged = Context::open(&sealed, &stranger, BUCKET, b"cart");
        assert_eq!(forged, Err(ContextError::Seal));
    }

    #[test]
    fn every_flipped_bit_is_refused() {
        let sealed = example().seal(&secret(), BUCKET, b"cart");
        for at in 0..sealed.len() * 8 {
            let mut flipped = sealed.to_vec();
            flipped[at / 8] ^= 1 << (at % 8);
            assert!(open(&flipped, b"cart").is_err(), "bit {at}");
        }
    }

    #[test]
    fn no_bytes_are_the_empty_context_and_a_wrong_length_is_refused() {
        assert_eq!(open(b"", b"cart"), Ok(Context::default()));
        let long = vec![1; CONTEXT_LEN_MAX + 1];
        assert_eq!(open(&long, b"cart"), Err(ContextError::too_long(long.len())));
        assert_eq!(open(&[1; 16], b"cart"), Err(ContextError::TooShort { len: 16 }));
    }

    #[test]
    fn the_digest_depends_on_the_secret_and_on_the_cluster() {
        let digest = |secret, cluster| ContextSecret::new([secret; 16]).digest(ClusterId(cluster));
        assert_eq!(digest(1, 7), digest(1, 7));
        assert_ne!(digest(1, 7), digest(2, 7));
        assert_ne!(digest(1, 7), digest(1, 8));
    }
}
