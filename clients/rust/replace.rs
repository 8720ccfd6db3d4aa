//! Writes that read their key first: a plain overwrite, and a change of the expiry.
//!
//! The client reads once, so all attempts have the same context. If the coordinator read the key, a delayed attempt
//! would read a later write, and replace it.
//!
//! An expiry changes by a conditional put of the same value. A change in place would be lost: an owner that has missed
//! it would expire the value, and a merge would spread that.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Condition, Expiry, Got, Operation, Part, QuorumOptions, Sibling, Store};
use cartwheel_wire::version::Attributes;

use crate::error::Error;
use crate::key_call::KeyCall;
use crate::object::{Conflict, Written};
use crate::options::{attribute_options, awaited, expiry_options, write_options};
use crate::put::boxed;
use crate::shared::Target;

/// A plain overwrite. Await it, or call [`send`](Self::send).
///
/// The overwrite reads the context of its key, and replaces the values that the context covers. Only a concurrent
/// write becomes a sibling, or a write on owners that are all down.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Replace {
    target: Target,
    key: Bytes,
    value: Bytes,
    attributes: Attributes,
    pub(crate) expiry: Option<Expiry>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Replace);
attribute_options!(Replace);
expiry_options!(Replace: "the value");
awaited!(Replace => Result<Written, Error>);

impl Replace {
    pub(crate) fn new(target: Target, key: Bytes, value: Bytes) -> Self {
        let options = QuorumOptions { notfound_ok: true, ..QuorumOptions::default() };
        Self { target, key, value, attributes: Attributes::default(), expiry: None, options, timeout: None }
    }

    /// Sends the overwrite, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        let call = KeyCall::begin(self.target, self.key, self.options, self.timeout);
        let Got { context, .. } = call.get_before_write(Part::Head).await?;
        let store = Store { value: self.value, attributes: boxed(self.attributes), context, condition: None };
        let (written, _) = call.put(Operation::Store(store), self.expiry).await?;
        Ok(written)
    }
}

/// A change of a value's expiry. Await it, or call [`send`](Self::send). The result is false if the key has no value.
///
/// The change reads the value, and writes it again [if it is unchanged](crate::Put::if_unchanged), so it uses strict
/// quorums. It fails with [`Error::Conflict`] if the key has siblings. Like any write, it survives a concurrent delete,
/// unless that delete is [conditional](crate::Delete::if_unchanged) too.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Expire {
    target: Target,
    key: Bytes,
    expiry: Expiry,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Expire);
awaited!(Expire => Result<bool, Error>);

impl Expire {
    pub(crate) fn new(target: Target, key: Bytes, expiry: Expiry) -> Self {
        Self { target, key, expiry, options: QuorumOptions { strict: true, ..QuorumOptions::default() }, timeout: None }
    }

    /// Sends the change, like `.await` but without its allocation.
    pub async fn send(self) -> Result<bool, Error> {
        let mut call = KeyCall::begin(self.target, self.key, self.options, self.timeout);
        loop {
            let Got { values, context, .. } = call.get(Bytes::new(), None).await?;
            let Some(Sibling { value, attributes, .. }) = Conflict::check(&values)?.cloned() else {
                return Ok(false);
            };
            let store = Store { value, attributes, context, condition: Some(Condition::Unchanged) };
            match call.put(Operation::Store(store), Some(self.expiry)).await {
                Err(error) if call.starts_again(&error).await => {}
                outcome => return outcome.map(|_| true),
            }
        }
    }
}
