//! The items of a DynamoDB table as lines. An export has DynamoDB JSON, as AWS exports and imports it.

use cartwheel::table::TableSchema;
use cartwheel_dynamodb::item_key;
use cartwheel_items::{ItemNotation, check_item, decode_with_notation, encode_item};

use super::ItemValue;
use super::form::RepeatedKey;
use super::json_lines::{BadLine, Entry};

pub fn entry_of(line: &[u8], schema: &TableSchema) -> Result<(Entry, RepeatedKey), BadLine> {
    let bad = |cause: &dyn std::fmt::Display| BadLine::NoItem(cause.to_string());
    let (item, notation) = decode_with_notation(line, schema).map_err(|cause| bad(&cause))?;
    check_item(&item, schema).map_err(|cause| bad(&cause))?;
    let key = item_key(schema, &item).unwrap_or_default().to_vec();
    let value = ItemValue { bytes: encode_item(&item).into(), ..ItemValue::default() };
    Ok((
        Entry { key, value },
        if notation == ItemNotation::Export { RepeatedKey::Allowed } else { RepeatedKey::Refused },
    ))
}

/// The line of a stored item.
pub fn line_of(item: &[u8]) -> Vec<u8> {
    let mut line = b"{\"Item\":".to_vec();
    // A native client may have stored JSON with line breaks, which can only be between its tokens.
    line.extend(item.iter().filter(|byte| **byte != b'\n'));
    line.extend(b"}\n");
    line
}
