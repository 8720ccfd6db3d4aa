//! Bulk loads: keys go into a bucket that no client sees, which gets its name at the end.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::RequestError;
use crate::bucket::Bucket;
use crate::extensible;
use crate::key::BucketId;
use crate::version::Attributes;

/// Begins, renews or ends a load into the bucket `name`. A restore needs the role `admin` on that bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadChange {
    pub name: String,
    pub step: LoadStep,
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadStep {
    Begin {
        /// A hash of what is loaded. The load replaces or continues an earlier one of this name and source.
        source: u64,
        /// True to continue, which needs a source that gives every item the same number each time.
        may_resume: bool,
        /// For a restore, the policy of the bucket if it is missing. An import needs a bucket without a feed, a quota
        /// or a rate limit.
        restored: Option<Box<Bucket>>,
    },
    /// Keeps the load for another hour, and notes that all items below the number `progress` are written.
    Renew {
        load: BucketId,
        progress: u64,
    },
    /// Gives the loaded bucket its name. Fails with `ConditionFailed` if a bucket of that name has keys.
    Commit(BucketId),
    /// Lets clients write again after a commit that has not ended. The nodes send this.
    Unseal(BucketId),
    Abort(BucketId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadState {
    /// The id of the loaded bucket.
    pub load: BucketId,
    /// The time from which the bucket's time to live counts, in milliseconds since 1970.
    pub began_ms: u64,
    pub progress: u64,
}

/// Stores items in a load. Of the items of one key, that with the highest number counts, in any order of requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct LoadWrite {
    pub name: String,
    pub load: BucketId,
    /// The number of the first item. A number must always have the same item.
    pub first: u64,
    pub items: Vec<LoadItem>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct LoadItem {
    pub key: Bytes,
    /// As a get returns them: siblings, elements, fields, or a decimal total. Without a value, the key is deleted.
    pub values: Vec<LoadValue>,
    /// True for further values of the previous item, in a restore of a key that does not fit into one request.
    pub is_continued: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct LoadValue {
    pub value: Bytes,
    pub attributes: Option<Box<Attributes>>,
    /// In milliseconds since 1970. Zero is never, and `None` is after the bucket's time to live.
    pub expires_ms: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct LoadWritten {
    /// The items that the bucket does not take, by their positions in the request. All others are stored.
    pub refused: Vec<(u32, RequestError)>,
}

extensible!(Refused: LoadWrite, LoadItem, LoadValue);
extensible!(Skipped: LoadWritten);
