//! Handle for one key of a bucket of sets.

use bytes::Bytes;
use cartwheel_wire::message::client::Update;

use crate::error::Error;
use crate::get::Get;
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
        self.update(element.as_ref(), Update::Add)
    }

    /// Removes an element. Removing an element that the set lacks succeeds.
    pub fn remove(&self, element: impl AsRef<[u8]>) -> Put {
        self.update(element.as_ref(), Update::Remove)
    }

    /// Reads the elements in byte order. For other read options, [`get`](crate::Bucket::get) the key: its values are
    /// the elements.
    pub async fn elements(&self) -> Result<Vec<Bytes>, Error> {
        let object = Get::new(self.target.clone(), self.key.clone())
            .send()
            .await?;
        Ok(object.values.into_iter().map(|value| value.bytes).collect())
    }

    fn update(&self, element: &[u8], update: Update) -> Put {
        let element = Bytes::copy_from_slice(element);
        Put::of_update(self.target.clone(), self.key.clone(), element, update)
    }
}
