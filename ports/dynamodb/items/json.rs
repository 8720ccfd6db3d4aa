//! A parsed JSON document as one flat array, whose strings are borrowed from the input.
//!
//! DynamoDB checks the members of a request in its own order and has its own words for a wrong type, which derived
//! deserializers can't give. `serde_json::Value` takes several allocations for each attribute, and has no bound.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::invalid::Invalid;

/// The most memory that a document and the items made of it may take, beside two copies of their text.
/// That is eight times the largest body, and room for about half a million attribute values.
pub const MAX_PARSED_BYTES: usize = 128 << 20;
/// A node, and its share of the value that is made of it.
const NODE_BYTES: usize = 64;
/// The first node of a `BTreeMap`, which a map takes even for a single attribute.
const MAP_BYTES: usize = 640;
/// The most nested arrays and objects that are parsed. A request with an item of 32 levels has about 70, so the reader
/// of a deeper item refuses it before it meets a skipped value.
const MAX_DEPTH: usize = 100;

const UNEXPECTED_OBJECT: &str = "Start of structure or map found where not expected";
const UNEXPECTED_SCALAR: &str = "Unexpected field type";

#[derive(Debug)]
enum Node<'a> {
    Null,
    Bool(bool),
    Integer(i64),
    Decimal(f64),
    Text(Cow<'a, str>),
    /// With the number of nodes inside, which follow it.
    Array(usize),
    /// Likewise; names and values alternate.
    Object(usize),
}

pub struct Document<'a> {
    nodes: Vec<Node<'a>>,
    maps: usize,
    depth: usize,
}

impl<'a> Document<'a> {
    /// Values that are nested over 100 deep are null.
    pub fn parse(input: &'a [u8]) -> Result<Self, Invalid> {
        let input = str::from_utf8(input).map_err(|error| Invalid::malformed(error.to_string()))?;
        let mut document = Self { nodes: Vec::with_capacity(64), maps: 0, depth: 0 };
        let mut deserializer = serde_json::Deserializer::from_str(input);
        match document.deserialize(&mut deserializer).and_then(|()| deserializer.end()) {
            Ok(()) => Ok(document),
            Err(_) if document.is_full() => Err(Invalid::new("The request has too many values; send smaller batches")),
            Err(error) => Err(Invalid::malformed(error.to_string())),
        }
    }

    pub fn root(&self) -> Json<'_> {
        Json(&self.nodes)
    }

    /// The memory of the document and of the items that can be made of it, without their text.
    pub fn parsed_bytes(&self) -> usize {
        self.nodes.len() * NODE_BYTES + self.maps * MAP_BYTES
    }

    fn is_full(&self) -> bool {
        self.parsed_bytes() >= MAX_PARSED_BYTES
    }

    fn push<E: de::Error>(&mut self, node: Node<'a>) -> Result<(), E> {
        if self.is_full() {
            return Err(E::custom("too large"));
        }
        self.nodes.push(node);
        Ok(())
    }

    /// Pushes a placeholder for an array or object, which `close` replaces. Returns the index of its first child.
    fn open<E: de::Error>(&mut self) -> Result<usize, E> {
        self.depth += 1;
        self.push(Node::Null)?;
        Ok(self.nodes.len())
    }

    fn close(&mut self, start: usize, node: fn(usize) -> Node<'a>) {
        self.depth -= 1;
        self.nodes[start - 1] = node(self.nodes.len() - start);
    }
}

impl<'a> DeserializeSeed<'a> for &mut Document<'a> {
    type Value = ();

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.depth < MAX_DEPTH {
            return deserializer.deserialize_any(self);
        }
        // serde_json skips a value without recursion.
        deserializer.deserialize_ignored_any(IgnoredAny)?;
        self.push(Node::Null)
    }
}

impl<'a> Visitor<'a> for &mut Document<'a> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.push(Node::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.push(Node::Bool(value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.push(Node::Integer(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.push(Node::Integer(value.try_into().unwrap_or(i64::MAX)))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        self.push(Node::Decimal(value))
    }

    fn visit_borrowed_str<E: de::Error>(self, value: &'a str) -> Result<(), E> {
        self.push(Node::Text(Cow::Borrowed(value)))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        self.push(Node::Text(Cow::Owned(value.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<(), A::Error> {
        let start = self.open()?;
        while elements.next_element_seed(&mut *self)?.is_some() {}
        self.close(start, Node::Array);
        Ok(())
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<(), A::Error> {
        let start = self.open()?;
        while members.next_key_seed(&mut *self)?.is_some() {
            let is_map_tag = matches!(self.nodes.last(), Some(Node::Text(name)) if name == "M");
            let before = self.nodes.len();
            members.next_value_seed(&mut *self)?;
            self.maps += usize::from(is_map_tag && self.nodes.len() > before + 1);
        }
        self.close(start, Node::Object);
        Ok(())
    }
}

/// A value in a document. A missing member is null, and null has no members or elements.
#[derive(Clone, Copy, Debug)]
pub struct Json<'a>(&'a [Node<'a>]);

impl<'a> Json<'a> {
    fn node(self) -> &'a Node<'a> {
        self.0.first().unwrap_or(&Node::Null)
    }

    fn children(self) -> impl Iterator<Item = Self> + Clone {
        let mut rest = self.0.get(1..).unwrap_or_default();
        std::iter::from_fn(move || {
            let inside = match rest.first()? {
                Node::Array(inside) | Node::Object(inside) => *inside,
                _ => 0,
            };
            rest.split_off(..=inside).map(Json)
        })
    }

    pub fn is_null(self) -> bool {
        matches!(self.node(), Node::Null)
    }

    pub fn has(self, name: &str) -> bool {
        !self.get(name).is_null()
    }

    /// The last member with this name; null if this is no object.
    pub fn get(self, name: &str) -> Self {
        let mut found = Json(&[]);
        for (member, value) in self.members().into_iter().flatten() {
            if member == name {
                found = value;
            }
        }
        found
    }

    /// Itself, if it is an object or null.
    pub fn object(self) -> Result<Self, Invalid> {
        match self.node() {
            Node::Object(_) | Node::Null => Ok(self),
            Node::Array(_) => Err(Invalid::malformed("Unrecognized collection type")),
            _ => Err(Invalid::malformed(UNEXPECTED_SCALAR)),
        }
    }

    /// Like `object`, with DynamoDB's error message for an element of an array or a value of a map.
    pub fn entry(self) -> Result<Self, Invalid> {
        match self.node() {
            Node::Object(_) | Node::Null | Node::Array(_) => self.object(),
            _ => Err(Invalid::malformed("Unexpected value type in payload")),
        }
    }

    pub fn members(self) -> Result<impl Iterator<Item = (&'a str, Self)> + Clone, Invalid> {
        let mut children = self.object()?.children();
        Ok(std::iter::from_fn(move || match children.next()?.node() {
            Node::Text(name) => Some((name.as_ref(), children.next()?)),
            _ => None,
        }))
    }

    pub fn elements(self) -> Result<impl Iterator<Item = Self> + Clone, Invalid> {
        match self.node() {
            Node::Array(_) | Node::Null => Ok(self.children()),
            Node::Object(_) => Err(Invalid::malformed(UNEXPECTED_OBJECT)),
            _ => Err(Invalid::malformed(UNEXPECTED_SCALAR)),
        }
    }

    pub fn text(self) -> Result<Option<&'a str>, Invalid> {
        match self.node() {
            Node::Null => Ok(None),
            Node::Text(text) => Ok(Some(text)),
            _ => Err(self.is_no("String")),
        }
    }

    pub fn text_or_empty(self) -> Result<&'a str, Invalid> {
        Ok(self.text()?.unwrap_or_default())
    }

    /// Truncates a fraction, and saturates.
    pub fn integer(self) -> Result<Option<i64>, Invalid> {
        match self.node() {
            Node::Null => Ok(None),
            Node::Integer(integer) => Ok(Some(*integer)),
            Node::Decimal(decimal) => Ok(Some(*decimal as i64)),
            _ => Err(self.is_no("Integer")),
        }
    }

    pub fn float(self) -> Result<Option<f64>, Invalid> {
        match self.node() {
            Node::Null => Ok(None),
            Node::Integer(integer) => Ok(Some(*integer as f64)),
            Node::Decimal(decimal) => Ok(Some(*decimal)),
            _ => Err(self.is_no("Double")),
        }
    }

    /// Also takes the strings that DynamoDB takes for a boolean.
    pub fn flag(self) -> Result<Option<bool>, Invalid> {
        match self.node() {
            Node::Null => Ok(None),
            Node::Bool(flag) => Ok(Some(*flag)),
            Node::Text(text) => match text.to_ascii_lowercase().as_str() {
                "1" | "t" | "true" | "y" | "yes" => Ok(Some(true)),
                "0" | "f" | "false" | "n" | "no" => Ok(Some(false)),
                _ => Err(Invalid::malformed("Unexpected token received from parser")),
            },
            _ => Err(self.is_no("Boolean")),
        }
    }

    /// A name that an object in this value has twice.
    pub fn repeated_member(self) -> Option<&'a str> {
        let mut names = Vec::new();
        for (position, node) in self.0.iter().enumerate() {
            // Most objects have one member: a type tag.
            let Node::Object(inside @ 3..) = node else { continue };
            names.clear();
            names.extend(Json(&self.0[position..=position + inside]).members().ok()?.map(|(name, _)| name));
            names.sort_unstable();
            if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
                return Some(pair[0]);
            }
        }
        None
    }

    /// A hash that does not depend on the order of an object's members, or of the elements of a set.
    pub fn canonical_digest(self) -> u64 {
        match self.node() {
            Node::Null => 0,
            Node::Bool(flag) => xxh3_64_with_seed(&[u8::from(*flag)], 1),
            Node::Integer(integer) => xxh3_64_with_seed(&integer.to_le_bytes(), 2),
            Node::Decimal(decimal) => xxh3_64_with_seed(&decimal.to_le_bytes(), 3),
            Node::Text(text) => xxh3_64_with_seed(text.as_bytes(), 4),
            Node::Array(_) => self
                .children()
                .fold(5, |digest, element| xxh3_64_with_seed(&element.canonical_digest().to_le_bytes(), digest)),
            Node::Object(_) => {
                let mut digest: u64 = 6;
                for (name, value) in self.members().into_iter().flatten() {
                    let is_set = matches!(name, "SS" | "NS" | "BS") && matches!(value.node(), Node::Array(_));
                    let of_value = if is_set {
                        value.children().map(Self::canonical_digest).fold(7, u64::wrapping_add)
                    } else {
                        value.canonical_digest()
                    };
                    let member = [xxh3_64(name.as_bytes()), of_value].map(u64::to_le_bytes);
                    digest = digest.wrapping_add(xxh3_64(member.as_flattened()));
                }
                digest
            }
        }
    }

    /// DynamoDB's error for a value that is not of the Java type `class`.
    fn is_no(self, class: &str) -> Invalid {
        let token = match self.node() {
            Node::Array(_) => {
                return Invalid::malformed(format!("Unrecognized collection type class java.lang.{class}"));
            }
            Node::Object(_) => return Invalid::malformed(UNEXPECTED_OBJECT),
            Node::Null => "NULL",
            Node::Bool(true) => "TRUE",
            Node::Bool(false) => "FALSE",
            Node::Integer(_) => "NUMBER",
            Node::Decimal(_) => "DECIMAL",
            Node::Text(_) => "STRING",
        };
        Invalid::malformed(format!("{token}_VALUE cannot be converted to {class}"))
    }
}

impl serde::Serialize for Json<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.node() {
            Node::Null => serializer.serialize_unit(),
            Node::Bool(flag) => serializer.serialize_bool(*flag),
            Node::Integer(integer) => serializer.serialize_i64(*integer),
            Node::Decimal(decimal) => serializer.serialize_f64(*decimal),
            Node::Text(text) => serializer.serialize_str(text),
            Node::Array(_) => serializer.collect_seq(self.children()),
            Node::Object(_) => serializer.collect_map(self.members().into_iter().flatten()),
        }
    }
}
