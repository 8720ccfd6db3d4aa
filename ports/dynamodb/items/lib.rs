//! DynamoDB's items, numbers and expressions, and the write of an item as a pure function.
//!
//! Expressions are compiled to postfix order, so neither their evaluation nor their decoding recurses.

mod capacity;
mod condition;
mod condition_parser;
mod encoding;
mod invalid;
mod json;
mod key;
mod key_condition;
pub mod legacy;
mod members;
mod number;
mod outcome;
mod outline;
mod parser;
mod path;
mod plain;
mod projection;
mod reserved;
mod scope;
mod stored_key;
#[cfg(test)]
mod tests;
mod update;
mod update_parser;
mod value;
mod write;

pub use capacity::{CapacityDetail, WriteUnits};
pub use condition::Condition;
pub use encoding::{Wording, decode_item, encode_item, read_item, read_value, write_item, write_text};
pub use invalid::{Fault, Invalid, echo};
pub use json::{Document, Json, MAX_PARSED_BYTES};
pub use key::{
    KEY_MISMATCH, SEGMENT_HASH_BITS, check_index_keys, check_item, check_key, check_primary_key, check_size, has_key,
    is_key_attribute, is_projected, key_type_name, segment_hash, segment_range,
};
pub use key_condition::{KeyConditions, SortCondition};
pub use members::Members;
pub use number::Number;
pub use outcome::WriteOutcome;
pub use outline::Outline;
pub use parser::MAX_EXPRESSION_BYTES;
pub use path::{Constants, Path};
pub use plain::{ItemNotation, decode_any_item, decode_with_notation, plain_json};
pub use projection::{Projection, Selector};
pub use scope::Scope;
pub use stored_key::{item_key, item_partition, key_attributes, partition_bytes};
pub use update::Update;
pub use value::{Item, MAX_ITEM_BYTES, TYPE_NAMES, Value, item_size};
pub use write::{Action, Effect, ItemWrite, ReturnValues, Returns};
