//! A JSON object whose members have distinct names.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};

use crate::invalid::echo;

/// The members of an object. Unlike a plain map, which keeps the last of them, it refuses a repeated name.
#[derive(Debug)]
pub struct Members<V>(pub BTreeMap<String, V>);

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Members<V> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_map(MembersVisitor(PhantomData))
    }
}

pub(crate) fn repeated(name: &str) -> String {
    format!("the member {:?} is repeated: give it once", echo(name))
}

struct MembersVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for MembersVisitor<V> {
    type Value = Members<V>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Members<V>, A::Error> {
        let mut members = BTreeMap::<String, V>::new();
        while let Some((name, value)) = object.next_entry()? {
            match members.entry(name) {
                Entry::Vacant(entry) => _ = entry.insert(value),
                Entry::Occupied(entry) => return Err(A::Error::custom(repeated(entry.key()))),
            }
        }
        Ok(Members(members))
    }
}
