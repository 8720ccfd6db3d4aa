//! A read, as its client knows it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::version::Stamp;

use super::{Asked, BucketKey, ContextDigest, Ended};

/// A read.
#[derive(Clone, Debug)]
pub struct Read {
    /// Who read.
    pub client: String,
    /// What was read.
    pub key: BucketKey,
    /// The values that the context it handed in has seen; none if it handed in none.
    pub seen: BTreeSet<String>,
    /// The greatest stamp that the context it handed in has seen, where the last writer wins.
    pub handed: Stamp,
    /// The context that it handed in.
    pub context_in: Option<ContextDigest>,
    /// The context that its answer brought.
    pub context_out: Option<ContextDigest>,
    /// When it was asked.
    pub asked: Asked,
    /// What it found, in order, or that it failed; nothing while it is under way.
    pub ended: Option<Ended<Option<Vec<String>>>>,
    /// The stamp of what it found, where the last writer wins.
    pub stamp: Stamp,
    /// Whether it asked as many owners as its bucket does, or more: others may miss what was
    /// kept.
    pub strict: bool,
}

impl Read {
    /// Whether it has found a value.
    pub fn shows(&self, value: &str) -> bool {
        let found = self.ended.as_ref().and_then(|ended| ended.with.as_ref());
        found.is_some_and(|values| values.iter().any(|shown| shown == value))
    }
}
/// A page of a listing. Places are stored keys, or the beginning of those of a partition.
#[derive(Clone, Debug)]
pub struct Page {
    /// Who listed.
    pub client: String,
    /// The bucket's name.
    pub bucket: Arc<str>,
    /// The place that it begins behind; empty at the bucket's beginning.
    pub from: Bytes,
    /// How many keys it may show.
    pub limit: u32,
    /// When it was asked.
    pub asked: Asked,
    /// What it shows, or that it failed; nothing while it is under way.
    pub ended: Option<Ended<Option<Excerpt>>>,
}

/// What a page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    /// The keys, as they came.
    pub keys: Vec<String>,
    /// The place up to which it goes; nothing: to the bucket's end.
    pub until: Option<Bytes>,
    /// The partitions of which keys may be missing, as the page itself says.
    pub incomplete: Vec<u16>,
}

impl Page {
    /// What it shows, if it was answered.
    pub fn shown(&self) -> Option<&Excerpt> {
        self.ended.as_ref()?.with.as_ref()
    }
}
