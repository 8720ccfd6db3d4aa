//! A key of a bucket: what all of a run is known by.

use std::fmt;
use std::sync::Arc;

use cartwheel::version::Attributes;

/// The bucket that every cluster has.
pub const DEFAULT: &str = "default";

/// A key of a bucket; two buckets may have the same key, and share nothing. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketKey {
    /// The bucket's name.
    pub bucket: Arc<str>,
    /// The key.
    pub key: Arc<str>,
}

impl BucketKey {
    /// A key of a bucket.
    pub fn new(bucket: &str, key: &str) -> Self {
        let (bucket, key) = (bucket.into(), key.into());
        Self { bucket, key }
    }

    /// A key of the bucket that every cluster has.
    pub fn of_default(key: &str) -> Self {
        Self::new(DEFAULT, key)
    }
}

impl fmt::Display for BucketKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.bucket, self.key)
    }
}

impl fmt::Debug for BucketKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}", self.to_string())
    }
}
// The names of values: every put of a run has its own, kept beside the value, so that two puts
// of the same bytes are told apart.

/// What a value's name is called among its metadata.
pub const NAME: &str = "simulation-put";

/// The name of a value; of one that was not put through a recording client, its text.
pub fn name_of(attributes: Option<&Attributes>, bytes: &[u8]) -> String {
    let mut metadata = attributes.into_iter().flat_map(|a| &a.metadata);
    let name = metadata.find_map(|(own, name)| (own == NAME).then(|| name.clone()));
    name.unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned())
}
