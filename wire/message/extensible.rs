//! Structs that are encoded as arrays, and may still gain fields.
//!
//! A new field goes last, is an `Option`, and has `#[serde(default)]`, so that older messages decode. An older client
//! skips the field of a reply. An older node refuses the field unless it is nil.

use std::fmt;

use serde::de::{Deserializer, IgnoredAny, SeqAccess, Visitor};

/// Implements the serde traits for structs that derive them with `#[serde(remote = "Self")]`.
#[doc(hidden)]
#[macro_export]
macro_rules! extensible {
    ($unknown:ident: $($name:ident),*) => {$(
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Self::serialize(self, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                use $crate::message::extensible::{Extensible, Unknown};
                Self::deserialize(Extensible(deserializer, Unknown::$unknown))
            }
        }
    )*};
}

/// What happens to the elements of an array after the last known field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unknown {
    Skipped,
    Refused,
}

pub struct Extensible<T>(pub T, pub Unknown);

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Extensible<D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct(name, fields, Extensible(visitor, self.1))
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Extensible<V> {
    type Value = V::Value;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(out)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<V::Value, A::Error> {
        let known = self.0.visit_seq(&mut fields)?;
        // Further elements are fields of a newer version. Nil ones are always skipped.
        while let Some(field) = fields.next_element::<Option<IgnoredAny>>()? {
            if field.is_some() && self.1 == Unknown::Refused {
                return Err(super::codec::unknown_field("an array has a further element that is not nil"));
            }
        }
        Ok(known)
    }
}
