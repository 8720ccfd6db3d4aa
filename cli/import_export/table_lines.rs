//! The items of a DynamoDB table as lines. An export has DynamoDB JSON, as AWS exports and imports it.

use cartwheel::table::TableSchema;
use cartwheel_dynamodb::item_key;
use cartwheel_items::{check_item, decode_any_item, encode_item};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::ItemValue;
use super::json_lines::{BadLine, Entry};

pub fn entry_of(line: &[u8], schema: &TableSchema) -> Result<Entry, BadLine> {
    let bad = |cause: &dyn std::fmt::Display| BadLine::NoItem(cause.to_string());
    let item = decode_any_item(line, schema).map_err(|cause| bad(&cause))?;
    check_item(&item, schema).map_err(|cause| bad(&cause))?;
    let key = item_key(schema, &item).unwrap_or_default().to_vec();
    Ok(Entry { key, value: ItemValue { bytes: encode_item(&item).into(), ..ItemValue::default() } })
}

pub fn is_of_an_export(line: &[u8]) -> bool {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Line<'a> {
        #[serde(rename = "Item", borrow)]
        item: &'a RawValue,
    }
    serde_json::from_slice(line).is_ok_and(|Line { item }| item.get().starts_with('{'))
}

/// The line of a stored item.
pub fn line_of(item: &[u8]) -> Vec<u8> {
    let mut line = b"{\"Item\":".to_vec();
    // A native client may have stored JSON with line breaks, which can only be between its tokens.
    line.extend(item.iter().filter(|byte| **byte != b'\n'));
    line.extend(b"}\n");
    line
}
