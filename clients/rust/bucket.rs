//! Bucket handle, with all requests for its keys.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Expiry, Locate, Located, Tombstone, TombstoneDescription};
use futures::stream::BoxStream;

use crate::batch::{DeleteBatch, DeleteItem, GetBatch, PutBatch, PutItem};
use crate::client::Client;
use crate::counter::Counter;
use crate::delete::Delete;
use crate::error::Error;
use crate::get::Get;
use crate::history::History;
use crate::hook::Hook;
use crate::list::List;
use crate::map::Map;
use crate::put::Put;
use crate::replace::{Expire, Replace};
use crate::scan::Scan;
use crate::set::Set;
use crate::shared::Target;
use crate::typed::{Json, Raw, Typed, Updated};
use crate::watch::Watch;

/// Handle for a bucket, by name. Creating the handle does not check that the bucket exists.
#[derive(Clone, Debug)]
pub struct Bucket {
    client: Client,
    name: Arc<str>,
    hook: Option<Arc<dyn Hook>>,
}

impl Bucket {
    pub(crate) fn new(client: Client, name: &str) -> Self {
        let name = name.into();
        Self { client, name, hook: None }
    }

    /// This bucket with a hook, for the simulator.
    #[doc(hidden)]
    #[must_use]
    pub fn with_hook(self, hook: Arc<dyn Hook>) -> Self {
        Self { hook: Some(hook), ..self }
    }

    /// The name of the bucket.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The client of this handle.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Watches the bucket, which must have a change feed.
    pub fn watch(&self) -> Watch {
        Watch::new(self.target())
    }

    /// Reads the bucket's history, from its oldest change on.
    pub fn history(&self) -> History {
        History::new(self.target())
    }

    pub(crate) fn target(&self) -> Target {
        Target { shared: Arc::clone(self.client.shared()), bucket: Arc::clone(&self.name), hook: self.hook.clone() }
    }

    /// Reads a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Get {
        Get::new(self.target(), Bytes::copy_from_slice(key.as_ref()))
    }

    /// This bucket with values of a type, stored as JSON.
    pub fn json<T>(&self) -> Typed<Json<T>> {
        self.typed(Json(PhantomData))
    }

    /// This bucket with values in an encoding of your own.
    pub fn typed<C>(&self, codec: C) -> Typed<C> {
        Typed { bucket: self.clone(), codec, expiry: None, is_conditional: false }
    }

    /// Reads a key, merges its siblings, changes the value, and replaces what was read: see [`Typed::update`]. The new
    /// value has no content type and no metadata.
    pub async fn update(
        &self,
        key: impl AsRef<[u8]>,
        resolve: impl FnMut(Vec<Bytes>) -> Bytes,
        change: impl FnMut(Option<Bytes>) -> Bytes,
    ) -> Result<Updated<Bytes>, Error> {
        self.typed(Raw).update(key, resolve, change).await
    }

    /// Writes a value. Without a [context](Put::context) it becomes a sibling: to change a value, use
    /// [`replace`](Self::replace) or [`update`](Self::update).
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Put {
        let key = Bytes::copy_from_slice(key.as_ref());
        Put::new(self.target(), key, value.into())
    }

    /// Overwrites a key: the value replaces all values that the key has.
    pub fn replace(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Replace {
        Replace::new(self.target(), Bytes::copy_from_slice(key.as_ref()), value.into())
    }

    /// Deletes a key, or the values that a [context](Delete::context) covers.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Delete {
        Delete::new(self.target(), Bytes::copy_from_slice(key.as_ref()))
    }

    /// Gives the value of a key a new time to live, from now.
    pub fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Expire {
        Expire::new(self.target(), Bytes::copy_from_slice(key.as_ref()), crate::options::after(ttl))
    }

    /// Removes the expiry of a key's value.
    pub fn persist(&self, key: impl AsRef<[u8]>) -> Expire {
        Expire::new(self.target(), Bytes::copy_from_slice(key.as_ref()), Expiry::Never)
    }

    /// Reads several keys, independently.
    pub fn get_batch<K: AsRef<[u8]>>(&self, keys: impl IntoIterator<Item = K>) -> GetBatch {
        let keys = keys.into_iter().map(|key| Bytes::copy_from_slice(key.as_ref()));
        GetBatch::new(self.target(), keys.collect())
    }

    /// Writes several values, independently.
    pub fn put_batch(&self, items: impl IntoIterator<Item = PutItem>) -> PutBatch {
        PutBatch::new(self.target(), items.into_iter().collect())
    }

    /// Deletes values of several keys, independently.
    pub fn delete_batch<I: Into<DeleteItem>>(&self, items: impl IntoIterator<Item = I>) -> DeleteBatch {
        let items = items.into_iter().map(I::into);
        DeleteBatch::new(self.target(), items.collect())
    }

    /// Streams all keys: see [`List::keys`].
    pub fn keys(&self) -> BoxStream<'static, Result<Bytes, Error>> {
        self.list().keys()
    }

    /// Lists the keys, page by page.
    pub fn list(&self) -> List {
        List::new(self.target())
    }

    /// Lists the keys of an ordered bucket in byte order, by prefix or range.
    pub fn scan(&self) -> Scan {
        Scan::new(self.target())
    }

    /// The set under a key, in a bucket of sets.
    pub fn set(&self, key: impl AsRef<[u8]>) -> Set {
        Set::new(self.target(), Bytes::copy_from_slice(key.as_ref()))
    }

    /// The counter under a key, in a bucket of counters or a linearizable bucket.
    pub fn counter(&self, key: impl AsRef<[u8]>) -> Counter {
        Counter::new(self.target(), Bytes::copy_from_slice(key.as_ref()))
    }

    /// The map under a key, in a bucket of maps.
    pub fn map(&self, key: impl AsRef<[u8]>) -> Map {
        Map::new(self.target(), Bytes::copy_from_slice(key.as_ref()))
    }

    /// Returns the partition and the owners (preference list) of a key.
    pub async fn locate(&self, key: impl AsRef<[u8]>) -> Result<Located, Error> {
        let message = Locate { bucket: self.name.to_string(), key: Bytes::copy_from_slice(key.as_ref()) };
        let shared = self.client.shared();
        let time = shared.time(None);
        shared.exchange().ask(&message, time).await
    }

    /// Asks one node why it has not purged the tombstone of a deleted key.
    pub async fn tombstone(&self, key: impl AsRef<[u8]>) -> Result<TombstoneDescription, Error> {
        let message = Tombstone { bucket: self.name.to_string(), key: Bytes::copy_from_slice(key.as_ref()) };
        let shared = self.client.shared();
        let time = shared.time(None);
        shared.exchange().ask(&message, time).await
    }
}
