//! The lines of `export --plain`: JSON objects without keys or type tags, as tools for analysis read them.

use cartwheel::table::TableSchema;
use cartwheel_backup::ItemValue;
use cartwheel_items::{decode_item, plain_json};
use serde_json::value::RawValue;

use super::json_document::one_line;

/// The line of a key, with its newline; or why the key has none.
pub fn line_of(table: Option<&TableSchema>, values: &[ItemValue]) -> Result<Vec<u8>, String> {
    let [ItemValue { bytes, .. }] = values else {
        return Err(format!("it has {} values: merge them, or leave out --plain", values.len()));
    };
    let line = match table {
        Some(schema) => decode_item(bytes).ok().map(|item| plain_json(&item, &schema.key).into_bytes()),
        None => {
            serde_json::from_slice::<&RawValue>(bytes).ok().filter(|json| json.get().starts_with('{')).map(one_line)
        }
    };
    let mut line = line.ok_or("its value is no JSON object: leave out --plain")?;
    line.push(b'\n');
    Ok(line)
}
