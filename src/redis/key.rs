//! One key while commands run on it: its type, its value and its expiry.

use std::cell::Cell;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::items::Items;
use super::reply::Failure;
use crate::limits::{REDIS_COLLECTION_LEN_MAX, REDIS_REPLY_LEN_MAX};
use crate::message::client::Sibling;
use crate::time::WallTime;
use crate::version::Attributes;

const HASH: &str = "application/vnd.cartwheel.redis-hash";
const SET: &str = "application/vnd.cartwheel.redis-set";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    String,
    Hash,
    Set,
}

/// What commands need besides the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    pub now: WallTime,
    /// The bucket's time to live, for a value that gets none; zero for no expiry.
    pub ttl_ms: u64,
    pub value_len_max: u32,
    /// The seed of random choices.
    pub seed: u64,
}

#[derive(Debug)]
pub struct Key {
    value: Option<Sibling>,
    /// The items of a hash or set once a command has needed them. They then take precedence over the value's bytes.
    items: Option<Items>,
    pub(super) environment: Environment,
    pub is_changed: bool,
    /// The bytes that replies have taken, and that commands have passed over.
    pub work: usize,
    has_read_time: Cell<bool>,
}

/// The name of a value's type, as `TYPE` gives it.
pub fn type_of(value: Option<&Sibling>) -> &'static str {
    value.map_or("none", |value| ["string", "hash", "set"][Type::of(value) as usize])
}

impl Type {
    fn of(value: &Sibling) -> Self {
        match value.attributes.as_ref().map(|attributes| &*attributes.content_type) {
            Some(HASH) => Self::Hash,
            Some(SET) => Self::Set,
            _ => Self::String,
        }
    }
}

impl Key {
    pub fn new(value: Option<Sibling>, environment: Environment) -> Self {
        Self { value, items: None, environment, is_changed: false, work: 0, has_read_time: Cell::new(false) }
    }

    pub fn into_value(self) -> Option<Sibling> {
        let mut value = self.value?;
        if let Some(items) = self.items.filter(|_| self.is_changed) {
            value.value = items.encode(Type::of(&value) == Type::Hash);
        }
        Some(value)
    }

    /// Adds work, and fails once the work is over its limit.
    pub fn charge(&mut self, work: usize) -> Result<(), Failure> {
        self.work += work;
        if self.work > REDIS_REPLY_LEN_MAX { Err(Failure::TOO_MUCH_WORK) } else { Ok(()) }
    }

    pub(super) fn exists(&self) -> bool {
        self.value.is_some()
    }

    pub(super) fn type_name(&self) -> &'static str {
        type_of(self.value.as_ref())
    }

    fn of_type(&self, wanted: Type) -> Result<Option<&Sibling>, Failure> {
        self.value
            .as_ref()
            .map(|value| Some(value).filter(|value| Type::of(value) == wanted).ok_or(Failure::WRONG_TYPE))
            .transpose()
    }

    /// Returns whether the key had a value.
    pub(super) fn delete(&mut self) -> bool {
        self.is_changed |= self.exists();
        self.items = None;
        self.value.take().is_some()
    }

    /// Whether a command has used the time of the environment.
    pub fn has_read_time(&self) -> bool {
        self.has_read_time.get()
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.has_read_time.set(true);
        self.environment.now.0.cast_signed()
    }

    pub(super) fn expiry(&self) -> Option<i64> {
        Some(i64::try_from(self.value.as_ref()?.expires_ms?).unwrap_or(i64::MAX))
    }

    /// A time that has passed deletes the key.
    pub(super) fn set_expiry(&mut self, time_ms: Option<i64>) {
        if time_ms.is_some_and(|time_ms| time_ms <= self.now_ms()) {
            self.delete();
        } else if let Some(value) = &mut self.value {
            let before = std::mem::replace(&mut value.expires_ms, time_ms.map(i64::cast_unsigned));
            self.is_changed |= before.is_some() || time_ms.is_some();
        }
    }

    /// The value, which is created empty if the key has none.
    fn changed(&mut self) -> &mut Sibling {
        self.is_changed = true;
        let mut expires_ms = None;
        if !self.exists() && self.environment.ttl_ms > 0 {
            expires_ms = Some(self.now_ms().cast_unsigned().saturating_add(self.environment.ttl_ms));
        }
        self.value.get_or_insert(Sibling { value: Bytes::new(), attributes: None, expires_ms })
    }

    pub(super) fn string(&self) -> Result<Option<Bytes>, Failure> {
        Ok(self.of_type(Type::String)?.map(|value| value.value.clone()))
    }

    pub(super) fn check_len(&self, len: u64) -> Result<(), Failure> {
        let limit = self.environment.value_len_max;
        if len > limit.into() {
            return Err(format!(
                "ERR string exceeds maximum allowed size: {len} bytes, and the bucket's value_len_max is {limit}"
            )
            .into());
        }
        Ok(())
    }

    /// Changes a string to one of `len` bytes, and keeps its expiry.
    pub(super) fn edit(&mut self, len: u64, edit: impl FnOnce(Bytes) -> Bytes) -> Result<(), Failure> {
        self.check_len(len)?;
        let value = &mut self.changed().value;
        *value = edit(std::mem::take(value));
        Ok(())
    }

    /// Replaces a value of any type, with its expiry.
    pub(super) fn replace(&mut self, value: &Bytes) -> Result<(), Failure> {
        self.check_len(value.len() as u64)?;
        self.delete();
        self.changed().value = value.clone();
        Ok(())
    }

    /// The items to read; none for a missing key.
    pub(super) fn items(&mut self, of: Type) -> Result<&mut Items, Failure> {
        if let Some(value) = self.of_type(of)?.filter(|_| self.items.is_none()) {
            // The limit does not count the header of the map or array, of up to five bytes.
            let stored = Some(&value.value).filter(|stored| stored.len() <= REDIS_COLLECTION_LEN_MAX + 5);
            self.items =
                Some(stored.and_then(|stored| Items::decode(stored, of == Type::Hash)).ok_or(Failure::WRONG_TYPE)?);
        }
        Ok(self.items.get_or_insert_default())
    }

    /// Inserts all items or none, and returns how many are new.
    pub(super) fn insert(&mut self, of: Type, added: Vec<(Bytes, Bytes)>) -> Result<usize, Failure> {
        let limit = REDIS_COLLECTION_LEN_MAX.min(self.environment.value_len_max as usize);
        let items = self.items(of)?;
        let (before, bytes) = (items.len(), items.bytes_with(&added));
        if bytes > limit {
            return Err(format!(
                "ERR a hash or set of {bytes} bytes is over the limit of {limit}: split it into several keys"
            )
            .into());
        }
        added.into_iter().for_each(|(name, value)| items.insert(name, value));
        let new = items.len() - before;
        if new > 0 || of == Type::Hash {
            let content_type = || if of == Type::Hash { HASH } else { SET }.to_owned();
            self.changed()
                .attributes
                .get_or_insert_with(|| Box::new(Attributes { content_type: content_type(), metadata: Vec::new() }));
        }
        Ok(new)
    }

    /// Returns how many of the items were there. The key goes with its last item.
    pub(super) fn remove(&mut self, of: Type, names: &[Bytes]) -> Result<usize, Failure> {
        let items = self.items(of)?;
        let before = items.len();
        names.iter().for_each(|name| items.remove(name));
        let left = items.len();
        self.is_changed |= left < before;
        if left == 0 {
            self.delete();
        }
        Ok(before - left)
    }

    /// Up to `count` distinct items at random, or for a negative count exactly so many, with repetitions.
    pub(super) fn sample(&mut self, of: Type, count: i64) -> Result<Vec<(Bytes, Bytes)>, Failure> {
        let mut seed = self.environment.seed;
        let mut all: Vec<_> = self.items(of)?.iter().collect();
        let len = all.len();
        let wanted = if count < 0 && len > 0 { count.unsigned_abs() } else { count.unsigned_abs().min(len as u64) };
        if wanted > (REDIS_REPLY_LEN_MAX / 128) as u64 {
            return Err("ERR value is out of range".into());
        }
        let draw = |drawn: usize| {
            let first = if count < 0 { 0 } else { drawn };
            seed = xxh3_64(&seed.to_be_bytes());
            all.swap(first, first + (seed % (len - first) as u64) as usize);
            all[first].clone()
        };
        let sample = (0..wanted as usize).map(draw).collect();
        self.environment.seed = seed;
        self.work += len;
        Ok(sample)
    }

    /// Drops the empty items that a read of a missing key has left, before the next command makes the key a string.
    pub(super) fn settle(&mut self) {
        self.items.take_if(|_| self.value.is_none());
    }
}
