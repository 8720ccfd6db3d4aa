//! Handle for one key of a bucket of sets.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Delete, Expiry, Operation, Part, QuorumOptions};
use cartwheel_wire::version::{RequestId, write_id};

use crate::error::Error;
use crate::get::Get;
use crate::key_call::KeyCall;
use crate::object::Written;
use crate::options::{awaited, expiry_options, write_options};
use crate::shared::Target;

/// An observed-remove set: concurrent changes merge by themselves, and an add wins over a concurrent remove.
///
/// To empty a set, [`delete`](crate::Bucket::delete) its key.
#[derive(Clone, Debug)]
pub struct Set {
    target: Target,
    key: Bytes,
}

impl Set {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key }
    }

    /// Adds an element.
    pub fn add(&self, element: impl AsRef<[u8]>) -> Add {
        self.add_all([element])
    }

    /// Adds 1 to 256 elements in one write: all of them, or none.
    pub fn add_all<E: AsRef<[u8]>>(&self, elements: impl IntoIterator<Item = E>) -> Add {
        Add {
            set: self.clone(),
            elements: copied(elements),
            request_id: None,
            expiry: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Removes an element. Removing an element that the set lacks succeeds.
    pub fn remove(&self, element: impl AsRef<[u8]>) -> Remove {
        self.remove_all([element])
    }

    /// Removes 1 to 256 elements in one write.
    pub fn remove_all<E: AsRef<[u8]>>(&self, elements: impl IntoIterator<Item = E>) -> Remove {
        Remove {
            set: self.clone(),
            elements: copied(elements),
            request_id: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Whether the set has an element.
    pub async fn contains(&self, element: impl AsRef<[u8]>) -> Result<bool, Error> {
        let call = KeyCall::begin(self.target.clone(), self.key.clone(), QuorumOptions::default(), None);
        Ok(!call.get(Bytes::new(), Some(Part::Elements(copied([element])))).await?.values.is_empty())
    }

    /// Reads the elements in byte order. For other read options, [`get`](crate::Bucket::get) the key: its values are
    /// the elements.
    pub async fn elements(&self) -> Result<Vec<Bytes>, Error> {
        let object = Get::new(self.target.clone(), self.key.clone()).send().await?;
        Ok(object.values.into_iter().map(|value| value.bytes).collect())
    }
}

fn copied<E: AsRef<[u8]>>(elements: impl IntoIterator<Item = E>) -> Vec<Bytes> {
    elements.into_iter().map(|element| Bytes::copy_from_slice(element.as_ref())).collect()
}

/// An add to a set. Await it, or call [`send`](Self::send). [`Written::found`] counts the elements that the set had.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Add {
    set: Set,
    elements: Vec<Bytes>,
    request_id: Option<RequestId>,
    expiry: Option<Expiry>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Add);
expiry_options!(Add: "these elements");
awaited!(Add => Result<Written, Error>);

impl Add {
    /// Sets the id of the add, for retries of your own: see [`Put::request_id`](crate::Put::request_id).
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sends the add, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        let mut call = KeyCall::begin(self.set.target, self.set.key, self.options, self.timeout);
        call.given = self.request_id.map(|id| (id, true));
        Ok(call.put(Operation::Add(self.elements), self.expiry).await?.0)
    }
}

/// The removal of elements from a set. Await it, or call [`send`](Self::send).
///
/// A remove reads the elements' adds once, and then deletes exactly these, so none of its retries takes a later add. It
/// fails with [`NoOwnerReplied`](crate::RequestError::NoOwnerReplied) while all owners of the key are down.
#[derive(Clone, Debug)]
#[must_use = "nothing is removed until it is awaited"]
pub struct Remove {
    set: Set,
    elements: Vec<Bytes>,
    request_id: Option<RequestId>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Remove);
awaited!(Remove => Result<Written, Error>);

impl Remove {
    /// Sets the id of the remove, for retries of your own: see [`Put::request_id`](crate::Put::request_id). Without an
    /// id, each remove deletes the adds that it finds.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sends the remove, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        let mut call = KeyCall::begin(self.set.target, self.set.key, self.options, self.timeout);
        call.given = self.request_id.map(|id| (id, true));
        let id = |given, delete: &Delete| write_id::of_remove(given, &delete.bucket, &delete.key, &self.elements);
        call.delete_part(Part::Elements(self.elements.clone()), None, id).await
    }
}
