//! Handle for one key of a bucket of sets.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Delete as DeleteMessage, Deleted, Get as GetMessage, QuorumOptions, Update};
use cartwheel_wire::version::{RequestId, write_id};

use crate::error::Error;
use crate::get::Get;
use crate::object::Written;
use crate::options::{awaited, write_options};
use crate::put::Put;
use crate::shared::Target;

/// An observed-remove set: concurrent changes merge by themselves, and an add wins over a concurrent remove.
///
/// To empty a set, [`get`](crate::Bucket::get) its key and [`delete`](crate::Bucket::delete) it with that context.
#[derive(Clone, Debug)]
pub struct Set {
    target: Target,
    key: Bytes,
}

impl Set {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key }
    }

    /// Adds an element. A [time to live](Put::ttl) applies to this element alone.
    pub fn add(&self, element: impl AsRef<[u8]>) -> Put {
        let element = Bytes::copy_from_slice(element.as_ref());
        Put::of_update(self.target.clone(), self.key.clone(), element, Update::Add)
    }

    /// Removes an element. Removing an element that the set lacks succeeds.
    pub fn remove(&self, element: impl AsRef<[u8]>) -> Remove {
        Remove {
            set: self.clone(),
            element: Bytes::copy_from_slice(element.as_ref()),
            request_id: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Reads the elements in byte order. For other read options, [`get`](crate::Bucket::get) the key: its values are
    /// the elements.
    pub async fn elements(&self) -> Result<Vec<Bytes>, Error> {
        let object = Get::new(self.target.clone(), self.key.clone()).send().await?;
        Ok(object.values.into_iter().map(|value| value.bytes).collect())
    }
}

/// The removal of an element from a set. Await it, or call [`send`](Self::send).
///
/// A remove reads the element's adds once, and then deletes exactly these, so none of its retries takes a later add. It
/// fails with [`NoOwnerReplied`](crate::RequestError::NoOwnerReplied) while all owners of the key are down.
#[derive(Clone, Debug)]
#[must_use = "nothing is removed until it is awaited"]
pub struct Remove {
    set: Set,
    element: Bytes,
    request_id: Option<RequestId>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Remove);
awaited!(Remove => Result<Written, Error>);

impl Remove {
    /// Sets the id of the remove, for retries of your own: see [`Put::request_id`]. Without an id, each remove takes the
    /// adds that it finds.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sends the remove, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        let Set { target, key } = self.set;
        let (bucket, exchange, time) = (target.bucket.to_string(), target.exchange(), target.time(self.timeout));
        let owners = exchange.owners(&bucket, &key);
        let request = self.request_id.map(|given| write_id::of_remove(given, &bucket, &key, &self.element));
        let get = GetMessage {
            bucket,
            key,
            context: Bytes::new(),
            options: self.options.for_read(),
            element: Some(self.element),
        };
        let (got, _) = exchange.ask_with_route(&get, owners, false, time).await?;
        if got.values.is_empty() && request.is_none() {
            return Ok(Written::new(got.context, got.explain, false));
        }
        let delete = DeleteMessage {
            bucket: get.bucket,
            key: get.key,
            context: got.context,
            request: request.unwrap_or_else(|| target.new_request_id()),
            options: self.options,
            issued: exchange.clock().issue(),
            condition: None,
        };
        let (Deleted { context, explain }, route) = exchange.write(delete, owners, request.is_some(), time).await?;
        Ok(Written::new(context, explain, route.is_in_doubt()))
    }
}
