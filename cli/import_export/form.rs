//! What the objects of an import are, and where their keys come from.

use std::sync::Arc;

use cartwheel::table::{KeyType, TableSchema};
use cartwheel::version::Attributes;

use super::json_lines::{BadLine, Entry};
use super::{ItemValue, KeyTemplate, table_lines};

#[derive(Clone, Debug, Default)]
pub enum Form {
    /// A value with its key, as `export` writes it.
    #[default]
    Export,
    /// An item of a table, in any of its forms.
    Table(Arc<TableSchema>),
    /// A plain object, which is the value.
    Keyed(KeyTemplate),
}

/// Whether a line may have the key of an earlier one. In other files than exports, that is a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepeatedKey {
    Allowed,
    Refused,
}

impl Form {
    pub fn entry_of(&self, line: &[u8]) -> Result<(Entry, RepeatedKey), BadLine> {
        match self {
            Self::Export => Ok((Entry::from_line(line)?, RepeatedKey::Allowed)),
            Self::Table(schema) => table_lines::entry_of(line, schema),
            Self::Keyed(template) => {
                let attributes = Attributes { content_type: "application/json".to_owned(), metadata: Vec::new() };
                let (key, bytes) = (template.key_of(line)?, line.trim_ascii().to_vec().into());
                Ok((Entry { key, value: ItemValue { bytes, attributes, expires_ms: None } }, RepeatedKey::Refused))
            }
        }
    }

    /// The members of a plain object that make its key.
    pub fn key_members(&self) -> Vec<String> {
        match self {
            Self::Export => Vec::new(),
            Self::Table(schema) => schema.key.attributes().map(|attribute| attribute.name.clone()).collect(),
            Self::Keyed(template) => template.names(),
        }
    }

    /// The type of an attribute that is a key of the table, or of one of its indexes.
    pub fn key_type(&self, name: &str) -> Option<KeyType> {
        let Self::Table(schema) = self else {
            return None;
        };
        let keys = [&schema.key].into_iter().chain(schema.indexes.iter().map(|index| &index.key));
        Some(keys.flat_map(|key| key.attributes()).find(|attribute| attribute.name == name)?.key_type)
    }
}
