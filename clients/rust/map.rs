//! Handle for one key of a bucket of maps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::map::FieldType;
use cartwheel_wire::message::client::{self as wire, Delete, Expiry, Operation, Part, QuorumOptions};
use cartwheel_wire::version::{RequestId, write_id};

use crate::error::Error;
use crate::get::Get;
use crate::key_call::KeyCall;
use crate::object::{Object, Written};
use crate::options::{awaited, expiry_options, write_options};
use crate::shared::Target;

/// Named fields that merge by themselves. A field is a value, whose last writer wins, or a counter. An update of a field
/// survives a concurrent removal.
///
/// To remove all fields, [`delete`](crate::Bucket::delete) the key.
#[derive(Clone, Debug)]
pub struct Map {
    target: Target,
    key: Bytes,
}

impl Map {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key }
    }

    /// Begins an update of several fields: `cart.update().increment("milk", 2).set("note", "ring twice").await`.
    pub fn update(&self) -> MapUpdate {
        MapUpdate {
            map: self.clone(),
            removed: Vec::new(),
            changes: wire::MapUpdate::default(),
            request_id: None,
            expiry: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Reads the fields; none if the key does not exist. For other read options, [`get`](crate::Bucket::get) the key, and
    /// call [`Fields::of`].
    pub async fn get(&self) -> Result<Fields, Error> {
        Fields::of(&Get::new(self.target.clone(), self.key.clone()).send().await?)
    }
}

/// The fields of a map. A name has both types only after concurrent updates have created it with different types.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fields {
    /// The values, by name.
    pub values: BTreeMap<String, Bytes>,
    /// The totals of the counters, by name.
    pub counters: BTreeMap<String, i64>,
}

impl Fields {
    /// The fields of a map that a get, a query or a watch has read.
    ///
    /// The error is [`Error::Codec`] if the key holds no map, or if concurrent increments have taken a total beyond 64
    /// bits. The values of the object then have the exact total as decimal text.
    pub fn of(object: &Object) -> Result<Self, Error> {
        let mut fields = Self::default();
        for value in &object.values {
            match FieldType::of(&value.attributes) {
                Some((FieldType::Value, name)) => _ = fields.values.insert(name.to_owned(), value.bytes.clone()),
                Some((FieldType::Counter, name)) => {
                    let total = String::from_utf8_lossy(&value.bytes).parse();
                    fields
                        .counters
                        .insert(name.to_owned(), total.map_err(|cause| Error::Codec { cause: Arc::new(cause) })?);
                }
                None => return Err(Error::Codec { cause: Arc::new(NotAMap) }),
            }
        }
        Ok(fields)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the key holds no map: create its bucket with the type map")]
struct NotAMap;

/// An update of a map: all its changes, or none. Await it, or call [`send`](Self::send).
///
/// It removes up to 256 fields, and then sets or increments up to 256 distinct fields. A name has 1 to 255 bytes. An
/// update with an increment is applied at most once, like an [`Increment`](crate::Increment); any other is retried.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct MapUpdate {
    map: Map,
    removed: Vec<Bytes>,
    changes: wire::MapUpdate,
    request_id: Option<RequestId>,
    expiry: Option<Expiry>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(MapUpdate);
expiry_options!(MapUpdate: "these values, and new counters");
awaited!(MapUpdate => Result<MapUpdated, Error>);

/// An acknowledged update of a map.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MapUpdated {
    /// If the update has incremented exactly one counter, its total as a read quorum saw it.
    pub total: Option<i64>,
    /// The context, the explain events, and in [`found`](Written::found) the number of removed fields.
    pub written: Written,
}

impl MapUpdate {
    /// Sets a value with its media type, which reads return in the value's attributes. With `application/json`, the HTTP
    /// API returns the value as JSON of the same type.
    pub fn set_typed(mut self, name: impl Into<String>, value: impl Into<Bytes>, content_type: &str) -> Self {
        let name = name.into();
        if !content_type.is_empty() {
            self.changes.content_types.get_or_insert_default().insert(name.clone(), content_type.to_owned());
        }
        self.set(name, value)
    }

    /// Sets a value. The node refuses it with [`WrongType`](crate::RequestError::WrongType) if the field is a counter.
    pub fn set(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.changes.values.push((name.into(), value.into()));
        self
    }

    /// Adds a number to a counter, which begins at zero. The node refuses it with
    /// [`WrongType`](crate::RequestError::WrongType) if the field is a value.
    pub fn increment(mut self, name: impl Into<String>, delta: i64) -> Self {
        self.changes.increments.push((name.into(), delta));
        self
    }

    /// Removes a field before the other changes, so `remove("milk").increment("milk", 5)` makes the total 5.
    ///
    /// The update reads the field once, and removes exactly the value or the increments that it has read. Like a
    /// [`Remove`](crate::Remove) from a set, it needs an owner of the key.
    pub fn remove(mut self, name: impl Into<String>) -> Self {
        self.removed.push(name.into().into());
        self
    }

    /// Sets the id of the update, for retries of your own: see [`Put::request_id`](crate::Put::request_id). An update with
    /// an increment can't have an id.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sends the update, like `.await` but without its allocation.
    pub async fn send(mut self) -> Result<MapUpdated, Error> {
        let Map { target, key } = self.map;
        if self.request_id.is_some() && !self.changes.increments.is_empty() {
            let operation = "to increment with a request id, since a retry could count twice".to_owned();
            let refusal = wire::RequestError::WrongType { value_type: crate::ValueType::Map, operation };
            return Err(Error::Refused { refusal, attempts: Vec::new() });
        }
        let given = self.request_id.map(|given| write_id::of_remove(given, &target.bucket, &key, &self.removed));
        let mut call = KeyCall::begin(target, key, self.options, self.timeout);
        call.given = given.map(|id| (id, true));
        let mut found = 0;
        if !self.removed.is_empty() {
            let part = Part::Elements(self.removed);
            // A delete is taken by a full disk, too.
            if self.changes == wire::MapUpdate::default() {
                let written = call.delete_part(part, None, |given, _: &Delete| given).await?;
                return Ok(MapUpdated { total: None, written });
            }
            let got = call.get_before_write(part).await?;
            (found, self.changes.removed) = (got.values.len(), got.context);
        }
        let (written, total) = call.put(Operation::UpdateMap(self.changes), self.expiry).await?;
        Ok(MapUpdated { total, written: Written { found, ..written } })
    }
}
