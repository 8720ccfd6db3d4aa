//! One key while commands run on it: its type, its value and its expiry.

use std::cell::Cell;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::elements::Elements;
use crate::items::{Item, Items};
use crate::reply::{Failure, NOT_EXECUTED};
use cartwheel::limits::{REDIS_COLLECTION_LEN_MAX, REDIS_REPLY_LEN_MAX};
use cartwheel::message::client::{Expiry, Sibling};
use cartwheel::time::WallTime;
use cartwheel::version::Attributes;

/// The content type of a collection is this prefix and the name of its type.
const CONTENT_TYPE_PREFIX: &str = "application/vnd.cartwheel.redis-";

const STRING_LEN_MAX_OF_REDIS: u64 = 512 * 1024 * 1024;

/// A collection is near its limit from this share on.
const NEAR_LIMIT_PERCENT: usize = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    String,
    Hash,
    Set,
    List,
    SortedSet,
}

/// What commands need besides the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environment {
    pub now: WallTime,
    /// The bucket's time to live, for a value that gets none; zero for no expiry.
    pub ttl_ms: u64,
    pub value_len_max: u32,
    /// The seed of random choices.
    pub seed: u64,
}

impl Environment {
    /// The most bytes of a collection, with ten for each item.
    pub fn collection_len_max(&self) -> usize {
        REDIS_COLLECTION_LEN_MAX.min(self.value_len_max as usize)
    }

    /// The error of each command of a transaction that [its key has refused](super::GroupReplies::are_refused_together).
    pub fn refusal_of_transaction(&self) -> Failure {
        let (collection, string) = (self.collection_len_max(), self.value_len_max);
        format!("{NOT_EXECUTED} would take a collection over its limit of {collection} bytes, a string over {string} bytes, or their replies over 256 KiB and four times the value: split the key, or send fewer commands at once").into()
    }

    pub fn is_near_limit(&self, collection_len: usize) -> bool {
        100 * collection_len >= NEAR_LIMIT_PERCENT * self.collection_len_max()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Key {
    value: Option<Sibling>,
    /// The items of a hash, set or sorted set once a command has needed them. They then take precedence over the value's
    /// bytes.
    items: Option<Items>,
    /// The same for a list.
    elements: Option<Elements>,
    pub(crate) environment: Environment,
    pub is_changed: bool,
    /// The bytes of the replies, plus the bytes that commands have scanned.
    pub work: usize,
    has_read_time: Cell<bool>,
    /// The last expiry that a command has computed from a time to live.
    pub(crate) relative_expiry: Cell<Option<i64>>,
}

/// The name of a value's type, as `TYPE` gives it.
pub fn type_of(value: Option<&Sibling>) -> &'static str {
    value.map_or("none", |value| Type::of(value).name())
}

impl Type {
    fn of(value: &Sibling) -> Self {
        Self::of_attributes(value.attributes.as_deref())
    }

    pub(crate) fn of_attributes(attributes: Option<&Attributes>) -> Self {
        match attributes.and_then(|attributes| attributes.content_type.strip_prefix(CONTENT_TYPE_PREFIX)) {
            Some("hash") => Self::Hash,
            Some("set") => Self::Set,
            Some("list") => Self::List,
            Some("zset") => Self::SortedSet,
            _ => Self::String,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
            Self::Set => "set",
            Self::List => "list",
            Self::SortedSet => "zset",
        }
    }
}

impl Key {
    pub fn new(value: Option<Sibling>, environment: Environment) -> Self {
        Self {
            value,
            items: None,
            elements: None,
            environment,
            is_changed: false,
            work: 0,
            has_read_time: Cell::new(false),
            relative_expiry: Cell::new(None),
        }
    }

    pub fn into_value(self) -> Option<Sibling> {
        let mut value = self.value?;
        if self.is_changed {
            if let Some(items) = self.items {
                value.value = items.encode();
            } else if let Some(elements) = self.elements {
                value.value = elements.encode();
            }
        }
        Some(value)
    }

    /// The size of the collection that the commands have used, if it is near its limit.
    pub fn len_near_limit(&self) -> Option<usize> {
        self.collection_len().filter(|len| self.environment.is_near_limit(*len))
    }

    fn collection_len(&self) -> Option<usize> {
        self.items.as_ref().map(Items::bytes).or(self.elements.as_ref().map(Elements::bytes))
    }

    /// The size that counts against the limit of the value's type; `None` for a missing key.
    pub(crate) fn size(&mut self) -> Result<Option<usize>, Failure> {
        match self.value_type() {
            None | Some(Type::String) => return Ok(self.string()?.map(|value| value.len())),
            Some(Type::List) => _ = self.elements()?,
            Some(of) => _ = self.items(of)?,
        }
        Ok(self.collection_len())
    }

    /// Adds work, and fails once the work is over its limit.
    pub fn charge(&mut self, work: usize) -> Result<(), Failure> {
        self.work += work;
        if self.work > REDIS_REPLY_LEN_MAX { Err(Failure::TOO_MUCH_WORK) } else { Ok(()) }
    }

    pub(crate) fn exists(&self) -> bool {
        self.value.is_some()
    }

    pub(crate) fn value_type(&self) -> Option<Type> {
        self.value.as_ref().map(Type::of)
    }

    pub(crate) fn type_name(&self) -> &'static str {
        type_of(self.value.as_ref())
    }

    fn of_type(&self, wanted: Type) -> Result<Option<&Sibling>, Failure> {
        self.value
            .as_ref()
            .map(|value| Some(value).filter(|value| Type::of(value) == wanted).ok_or(Failure::WRONG_TYPE))
            .transpose()
    }

    /// Returns whether the key had a value.
    pub(crate) fn delete(&mut self) -> bool {
        self.is_changed |= self.exists();
        self.items = None;
        self.elements = None;
        self.value.take().is_some()
    }

    /// A clone, whose decoded collection counts as work.
    pub(crate) fn duplicate(&mut self) -> Result<Self, Failure> {
        self.charge(self.collection_len().unwrap_or(0) / 8)?;
        Ok(self.clone())
    }

    /// Overwrites this key with the value and the expiry of `source`.
    pub(crate) fn copy(&mut self, source: Self) {
        *self = Self { is_changed: true, work: self.work + source.collection_len().unwrap_or(0) / 8, ..source };
    }

    /// Whether a command has used the time of the environment.
    pub fn has_read_time(&self) -> bool {
        self.has_read_time.get()
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.has_read_time.set(true);
        self.environment.now.0.cast_signed()
    }

    pub(crate) fn expiry(&self) -> Option<i64> {
        Some(i64::try_from(self.value.as_ref()?.expires_ms?).unwrap_or(i64::MAX))
    }

    /// The expiry for a write of the value by a transaction. A time to live counts by the clock of the key's proposer, as
    /// that of any lease does.
    pub(crate) fn written_expiry(&self) -> Expiry {
        match self.expiry() {
            None => Expiry::Never,
            Some(time) if self.relative_expiry.get() == Some(time) => Expiry::After(time.abs_diff(self.now_ms())),
            Some(time) => Expiry::At(time.cast_unsigned()),
        }
    }

    /// Sets the expiry, or removes it with `None`. A time that has passed deletes the key.
    pub(crate) fn set_expiry(&mut self, time_ms: Option<i64>) {
        if time_ms.is_some_and(|time_ms| time_ms <= self.now_ms()) {
            self.delete();
        } else if let Some(value) = &mut self.value {
            let before = std::mem::replace(&mut value.expires_ms, time_ms.map(i64::cast_unsigned));
            self.is_changed |= before.is_some() || time_ms.is_some();
        }
    }

    /// Marks the key as changed, and returns its value. A missing key gets an empty one with the bucket's time to live.
    fn changed(&mut self) -> &mut Sibling {
        self.is_changed = true;
        let mut expires_ms = None;
        if !self.exists() && self.environment.ttl_ms > 0 {
            expires_ms = Some(self.now_ms().cast_unsigned().saturating_add(self.environment.ttl_ms));
            self.relative_expiry.set(expires_ms.map(u64::cast_signed));
        }
        self.value.get_or_insert(Sibling { value: Bytes::new(), attributes: None, expires_ms })
    }

    pub(crate) fn string(&self) -> Result<Option<Bytes>, Failure> {
        Ok(self.of_type(Type::String)?.map(|value| value.value.clone()))
    }

    pub(crate) fn check_len(&self, len: u64) -> Result<(), Failure> {
        if len > STRING_LEN_MAX_OF_REDIS {
            return Err("ERR string exceeds maximum allowed size (proto-max-bulk-len)".into());
        }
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
    pub(crate) fn edit(&mut self, len: u64, edit: impl FnOnce(Bytes) -> Bytes) -> Result<(), Failure> {
        self.check_len(len)?;
        let value = &mut self.changed().value;
        *value = edit(std::mem::take(value));
        Ok(())
    }

    /// Replaces a value of any type, with its expiry.
    pub(crate) fn replace(&mut self, value: &Bytes) -> Result<(), Failure> {
        self.check_len(value.len() as u64)?;
        self.delete();
        self.changed().value = value.clone();
        Ok(())
    }

    /// Decodes the stored collection; `None` for a missing key.
    fn decoded<T>(&self, of: Type, decode: impl Fn(&Bytes) -> Option<T>) -> Result<Option<T>, Failure> {
        let Some(stored) = self.of_type(of)? else {
            return Ok(None);
        };
        // The limit does not count the header of the map or array, of up to five bytes.
        if stored.value.len() > REDIS_COLLECTION_LEN_MAX + 5 {
            return Err(Failure::WRONG_TYPE);
        }
        decode(&stored.value).map(Some).ok_or(Failure::WRONG_TYPE)
    }

    /// The items to read; none for a missing key.
    pub(crate) fn items(&mut self, of: Type) -> Result<&mut Items, Failure> {
        let has_values = of != Type::Set;
        if self.of_type(of)?.is_some() && self.items.is_none() {
            self.items = self.decoded(of, |stored| Items::decode(stored, has_values))?;
        }
        Ok(self.items.get_or_insert_with(|| Items::new(has_values)))
    }

    /// The elements of a list; none for a missing key. A change must be followed by [`Self::note_changed_list`].
    pub(crate) fn elements(&mut self) -> Result<&mut Elements, Failure> {
        if self.of_type(Type::List)?.is_some() && self.elements.is_none() {
            self.elements = self.decoded(Type::List, Elements::decode)?;
            self.work += 8 * self.elements.get_or_insert_default().all().len();
        }
        Ok(self.elements.get_or_insert_default())
    }

    /// Creates the key of a list, or deletes it with its last element.
    pub(crate) fn note_changed_list(&mut self) {
        if self.elements.as_ref().is_some_and(|elements| elements.all().is_empty()) {
            self.delete();
        } else {
            self.note_changed(Type::List);
        }
    }

    fn note_changed(&mut self, of: Type) {
        self.changed().attributes.get_or_insert_with(|| {
            Box::new(Attributes { content_type: format!("{CONTENT_TYPE_PREFIX}{}", of.name()), metadata: Vec::new() })
        });
    }

    pub(crate) fn check_collection_len(&self, bytes: usize) -> Result<(), Failure> {
        let limit = self.environment.collection_len_max();
        if bytes > limit {
            return Err(format!(
                "ERR a collection of {bytes} bytes is over the limit of {limit}: split it into several keys"
            )
            .into());
        }
        Ok(())
    }

    /// Inserts all items or none, and returns how many are new.
    pub(crate) fn insert(&mut self, of: Type, added: Vec<Item>) -> Result<usize, Failure> {
        let bytes = self.items(of)?.bytes_with(&added);
        self.check_collection_len(bytes)?;
        let replaces_values = of != Type::Set && !added.is_empty();
        let items = self.items(of)?;
        let before = items.len();
        for (name, value) in added {
            items.insert(name, value);
        }
        let new = items.len() - before;
        if new > 0 || replaces_values {
            self.note_changed(of);
        }
        Ok(new)
    }

    /// Replaces a value of any type and its expiry, and returns the number of items. Without items, deletes the key.
    pub(crate) fn replace_items(&mut self, of: Type, items: Vec<Item>) -> Result<usize, Failure> {
        let mut new = Self::new(None, self.environment);
        let len = new.insert(of, items)?;
        if len == 0 {
            self.delete();
        } else {
            self.copy(new);
        }
        Ok(len)
    }

    /// Removes items, and returns how many existed. Removing the last item deletes the key.
    pub(crate) fn remove(&mut self, of: Type, names: &[Bytes]) -> Result<usize, Failure> {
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
    pub(crate) fn sample(&mut self, of: Type, count: i64) -> Result<Vec<Item>, Failure> {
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

    /// Drops the empty collection that a read of a missing key has left, before the next command gives the key a type.
    pub(crate) fn settle(&mut self) {
        if self.value.is_none() {
            self.items = None;
            self.elements = None;
        }
    }
}
