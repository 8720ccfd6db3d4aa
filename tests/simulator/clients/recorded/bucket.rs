//! A bucket whose operations are recorded: the requests of the real client that the checker can judge.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel_client::{
    Bucket, Client, Context, Delete, DeleteBatch, DeleteItem, Get, GetBatch, List, Put, PutBatch, PutItem, RequestId,
};
use send_wrapper::SendWrapper;

use super::hook::{Purpose, Recording};
use super::recorder::Recorder;

/// A bucket whose operations are recorded.
#[derive(Clone)]
pub struct RecordedBucket {
    bucket: Bucket,
    recorder: Recorder,
}

impl RecordedBucket {
    pub(super) fn new(client: &Client, recorder: Recorder, purpose: Purpose) -> Self {
        let hook = Recording { recorder: SendWrapper::new(recorder.clone()), client: client.clone(), purpose };
        Self { bucket: client.bucket(&recorder.policy.name).with_hook(Arc::new(hook)), recorder }
    }

    /// The same bucket, for somebody of another name.
    pub fn named(&self, client: impl Into<String>) -> Self {
        Self::new(self.bucket.client(), Recorder { client: client.into(), ..self.recorder.clone() }, Purpose::Work)
    }

    /// Its policy.
    pub fn policy(&self) -> &Policy {
        &self.recorder.policy
    }

    /// Notes that something happened that must happen sometimes.
    pub(in crate::clients) fn happened(&self, what: &'static str) {
        self.recorder.happened(what);
    }

    /// A new id for a write. Writes of a key under one id are judged as attempts of one write.
    pub fn new_request_id(&self) -> RequestId {
        self.bucket.client().new_request_id()
    }

    /// Reads a key.
    pub fn get(&self, key: impl AsRef<str>) -> Get {
        self.bucket.get(key.as_ref())
    }

    /// Writes a value.
    pub fn put(&self, key: impl AsRef<str>, value: impl Into<Bytes>) -> Put {
        self.bucket.put(key.as_ref(), value)
    }

    /// Deletes what the context covers.
    pub fn delete(&self, key: impl AsRef<str>, context: impl Into<Context>) -> Delete {
        self.bucket.delete(key.as_ref()).context(context)
    }

    /// Reads several keys, each for itself.
    pub fn get_batch<K: Into<String>>(&self, keys: impl IntoIterator<Item = K>) -> GetBatch {
        self.bucket.get_batch(keys.into_iter().map(K::into))
    }

    /// Writes several values, each for itself.
    pub fn put_batch(&self, items: impl IntoIterator<Item = PutItem>) -> PutBatch {
        self.bucket.put_batch(items)
    }

    /// Deletes from several keys, each for itself.
    pub fn delete_batch<I: Into<DeleteItem>>(&self, items: impl IntoIterator<Item = I>) -> DeleteBatch {
        self.bucket.delete_batch(items)
    }

    /// Lists the keys.
    pub fn list(&self) -> List {
        self.bucket.list()
    }
}
