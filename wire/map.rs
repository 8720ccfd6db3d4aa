//! The fields of a map, as a read returns them: one value for each field, whose attributes have its type and name.

use crate::version::Attributes;

/// The media type of a value that is the text of a JSON string, without quotes. Readers of text get that text, and
/// readers of JSON a string, even if the text is `12345`.
pub const JSON_STRING: &str = "text/plain; charset=utf-8; json=string";

/// The type of a field of a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldType {
    /// Bytes; the last writer wins.
    Value,
    /// A signed 64-bit counter, which is read as decimal text.
    Counter,
}

impl FieldType {
    pub const ALL: [Self; 2] = [Self::Value, Self::Counter];

    pub fn name(self) -> &'static str {
        match self {
            Self::Value => "value",
            Self::Counter => "counter",
        }
    }

    /// The attributes of a field of this type: one entry of metadata, such as `("counter", "milk")`.
    pub fn attributes(self, field: &str) -> Attributes {
        Attributes { content_type: String::new(), metadata: vec![(self.name().to_owned(), field.to_owned())] }
    }

    /// The type and the name of a field; `None` if these are not the attributes of a field.
    pub fn of(attributes: &Attributes) -> Option<(Self, &str)> {
        let [(type_name, field)] = &attributes.metadata[..] else {
            return None;
        };
        let field_type = Self::ALL.into_iter().find(|field_type| field_type.name() == type_name)?;
        Some((field_type, field))
    }
}
