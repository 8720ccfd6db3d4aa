//! The bucket policies of a layout, which its copies share until one of them changes.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;

/// A copy-on-write list. One metadata revision clones the layout dozens of times, and a cluster may have thousands of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SharedBuckets(Arc<Vec<Bucket>>);

impl From<Vec<Bucket>> for SharedBuckets {
    fn from(buckets: Vec<Bucket>) -> Self {
        Self(Arc::new(buckets))
    }
}

impl Deref for SharedBuckets {
    type Target = Vec<Bucket>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for SharedBuckets {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

impl<'a> IntoIterator for &'a SharedBuckets {
    type Item = &'a Bucket;
    type IntoIter = std::slice::Iter<'a, Bucket>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}
