//! A key as the messages between nodes name it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::BucketId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    pub bucket: BucketId,
    pub key: Bytes,
}
