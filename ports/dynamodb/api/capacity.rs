//! `ConsumedCapacity` and `ItemCollectionMetrics`. Nothing is limited by them.

use std::collections::BTreeMap;

use cartwheel_items::{CapacityDetail, Item, ItemWrite, WriteOutcome, item_size};

use crate::reply::{Array, Object};
use crate::store::Table;

/// What DynamoDB's price for a request depends on, beside sizes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rate {
    EventualRead,
    Standard,
    TransactionalRead,
    TransactionalWrite,
}

impl Rate {
    pub fn of_read(is_consistent: bool) -> Self {
        if is_consistent { Self::Standard } else { Self::EventualRead }
    }

    fn factor(self) -> f64 {
        match self {
            Self::EventualRead => 0.5,
            Self::Standard => 1.0,
            Self::TransactionalRead | Self::TransactionalWrite => 2.0,
        }
    }

    fn show(self, units: f64) -> Object {
        let mut object = Object::default();
        object.put("CapacityUnits", &units);
        match self {
            Self::TransactionalRead => object.put("ReadCapacityUnits", &units),
            Self::TransactionalWrite => object.put("WriteCapacityUnits", &units),
            Self::EventualRead | Self::Standard => {}
        }
        object
    }
}

struct Usage<'a> {
    table: &'a Table,
    rate: Rate,
    units: f64,
    indexes: BTreeMap<String, f64>,
}

/// The capacity units of a request, by table.
pub struct Consumed<'a> {
    detail: CapacityDetail,
    tables: BTreeMap<&'a str, Usage<'a>>,
}

impl<'a> Consumed<'a> {
    pub fn new(detail: CapacityDetail) -> Self {
        Self { detail, tables: BTreeMap::new() }
    }

    fn add(&mut self, table: &'a Table, index: Option<&str>, rate: Rate, units: f64) {
        if self.detail == CapacityDetail::None {
            return;
        }
        let usage =
            self.tables.entry(&table.name).or_insert(Usage { table, rate, units: 0.0, indexes: BTreeMap::new() });
        match index {
            Some(index) => *usage.indexes.entry(index.to_owned()).or_default() += units,
            None => usage.units += units,
        }
    }

    pub fn add_read(&mut self, table: &'a Table, index: Option<&str>, rate: Rate, bytes: usize) {
        self.add(table, index, rate, bytes.div_ceil(4096).max(1) as f64 * rate.factor());
    }

    pub fn add_get(&mut self, table: &'a Table, rate: Rate, item: Option<&Item>) {
        self.add_read(table, None, rate, item.map_or(0, item_size));
    }

    pub fn add_write(&mut self, table: &'a Table, rate: Rate, outcome: &WriteOutcome) {
        if let WriteOutcome::Done { units: Some(units), .. } = outcome {
            self.add(table, None, rate, f64::from(units.table) * rate.factor());
            for (index, units) in &units.indexes {
                self.add(table, Some(index), rate, f64::from(*units));
            }
        } else {
            // The outcome of a retry may lack the units, so charge the minimum.
            self.add(table, None, rate, rate.factor());
        }
    }

    pub fn report_one(&self, reply: &mut Object) {
        if let Some(usage) = self.tables.values().next() {
            reply.put_object("ConsumedCapacity", usage.show(self.detail));
        }
    }

    pub fn report_all(&self, reply: &mut Object) {
        if self.detail != CapacityDetail::None {
            let mut all = Array::default();
            for usage in self.tables.values() {
                all.push_object(usage.show(self.detail));
            }
            reply.put_array("ConsumedCapacity", all);
        }
    }
}

impl Usage<'_> {
    fn show(&self, detail: CapacityDetail) -> Object {
        let mut object = self.rate.show(self.units + self.indexes.values().sum::<f64>());
        object.put("TableName", &self.table.name);
        if detail != CapacityDetail::Indexes {
            return object;
        }
        object.put_object("Table", self.rate.show(self.units));
        for (member, is_global) in [("GlobalSecondaryIndexes", true), ("LocalSecondaryIndexes", false)] {
            let mut indexes = Object::default();
            for (name, units) in &self.indexes {
                if self.table.schema.index(name).is_none_or(|index| index.is_global) == is_global {
                    indexes.put_object(name, self.rate.show(*units));
                }
            }
            if !indexes.is_empty() {
                object.put_object(member, indexes);
            }
        }
        object
    }
}

/// The partition key of the written item. `None` for a check, and without a local index, which collections need.
pub fn collection_key(table: &Table, write: &ItemWrite) -> Option<Item> {
    if write.is_check() || table.schema.indexes.iter().all(|index| index.is_global) {
        return None;
    }
    let (name, value) = write.key().get_key_value(&table.schema.key.partition.name)?;
    Some(Item::from([(name.clone(), value.clone())]))
}

/// Collections are not measured: the estimate is always DynamoDB's lowest.
pub fn collection_metrics(key: &Item) -> Object {
    let mut metrics = Object::default();
    metrics.put_item("ItemCollectionKey", Some(key));
    metrics.put("SizeEstimateRangeGB", &[0.0, 1.0]);
    metrics
}

pub fn report_collections(writes: &[(&Table, ItemWrite)], reply: &mut Object) {
    let mut tables = BTreeMap::<&str, (Vec<Item>, Array)>::new();
    for (table, write) in writes {
        let Some(key) = collection_key(table, write) else { continue };
        let (keys, metrics) = tables.entry(&table.name).or_default();
        if !keys.contains(&key) {
            metrics.push_object(collection_metrics(&key));
            keys.push(key);
        }
    }
    let mut all = Object::default();
    for (name, (_, metrics)) in tables {
        all.put_array(name, metrics);
    }
    if !all.is_empty() {
        reply.put_object("ItemCollectionMetrics", all);
    }
}
