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

impl Form {
    pub fn entry_of(&self, line: &[u8]) -> Result<Entry, BadLine> {
        match self {
            Self::Export => Entry::from_line(line),
            Self::Table(schema) => table_lines::entry_of(line, schema),
            Self::Keyed(template) => {
                let attributes = Attributes { content_type: "application/json".to_owned(), metadata: Vec::new() };
                let (key, bytes) = (template.key_of(line)?, line.trim_ascii().to_vec().into());
                Ok(Entry { key, value: ItemValue { bytes, attributes, expires_ms: None } })
            }
        }
    }

    /// Whether a line may replace an earlier one. In other files than exports, a key that occurs twice is a mistake.
    pub fn may_repeat_a_key(&self, line: &[u8]) -> bool {
        match self {
            Self::Export => true,
            Self::Table(_) => table_lines::is_of_an_export(line),
            Self::Keyed(_) => false,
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
