//! The capacity units that DynamoDB would charge for a write.

use cartwheel_wire::table::{Index, TableSchema};
use serde::{Deserialize, Serialize};

use crate::key::{has_key, is_projected};
use crate::value::{Item, item_size};

/// `ReturnConsumedCapacity`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CapacityDetail {
    #[default]
    None,
    Total,
    Indexes,
}

/// In units of 1 KiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteUnits {
    pub table: u32,
    /// By the name of the index. If only the total was asked for, the names are empty.
    pub indexes: Vec<(String, u32)>,
}

fn units(bytes: usize) -> u32 {
    bytes.div_ceil(1024) as u32
}

impl WriteUnits {
    pub(crate) fn of(
        old: Option<&Item>,
        new: Option<&Item>,
        schema: &TableSchema,
        detail: CapacityDetail,
    ) -> Option<Self> {
        if detail == CapacityDetail::None {
            return None;
        }
        let mut indexes = Vec::new();
        for index in &schema.indexes {
            let units = index_units(old, new, index, schema);
            if units > 0 {
                let name = if detail == CapacityDetail::Indexes { index.name.clone() } else { String::new() };
                indexes.push((name, units));
            }
        }
        Some(Self { table: units(old.into_iter().chain(new).map(item_size).max().unwrap_or(1)), indexes })
    }
}

/// Nothing for an unchanged entry, the larger version for a change in place, and else a delete plus a put.
fn index_units(old: Option<&Item>, new: Option<&Item>, index: &Index, schema: &TableSchema) -> u32 {
    let is_kept = |(name, _): &(&String, _)| is_projected(name, index, schema);
    let cost = |item: &Item| {
        let entry = item.iter().filter(|(name, _)| is_projected(name, index, schema));
        units(entry.map(|(name, value)| name.len() + value.size()).sum())
    };
    match [old, new].map(|item| item.filter(|item| has_key(item, &index.key))) {
        [Some(old), Some(new)] if old.iter().filter(is_kept).eq(new.iter().filter(is_kept)) => 0,
        [Some(old), Some(new)] if index.key.attributes().all(|key| old.get(&key.name) == new.get(&key.name)) => {
            cost(old).max(cost(new))
        }
        entries => entries.into_iter().flatten().map(cost).sum(),
    }
}
