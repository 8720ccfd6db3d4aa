//! Paged queries and scans of a table or an index.

use cartwheel::table::{Index, KeySchema, TableSchema};
use serde_json::{Value, json};

use super::items::{check_item, elements, readable};
use super::sdk::Sdk;
use super::tables::{self, GOODS, INDEX_KEYS, PARTITION_KEYS};
use crate::clients::cluster::Cluster;
use crate::history::Span;

pub(super) struct PagedRead<'a> {
    table: &'a str,
    index: Option<&'a Index>,
    key: &'a KeySchema,
    /// `None` for a scan.
    partition: Option<&'a str>,
    least_sort_key: Option<&'a str>,
    is_reversed: bool,
    limit: usize,
}

pub(super) async fn read_any(sdk: &mut Sdk<'_>, table: &str) {
    let Some(schema) = tables::find(sdk.cluster, table).and_then(|bucket| bucket.table) else {
        return;
    };
    let dice = &mut sdk.dice;
    let index = schema.indexes.get(dice.below(schema.indexes.len() as u64 + 1) as usize);
    let mut read = PagedRead::scan(table, &schema, index, dice.between(2, 6) as usize);
    if !dice.one_in(4) {
        read.partition = Some(*dice.pick(if read.is_global() { &INDEX_KEYS } else { &PARTITION_KEYS }));
        read.is_reversed = dice.one_in(2);
        read.limit -= 1;
        if read.key.sort.is_some() && dice.one_in(3) {
            read.least_sort_key = Some(if index.is_some() { INDEX_KEYS[1] } else { "ab" });
        }
    }
    if read.items(sdk).await.is_some_and(|items| items.len() > read.limit) {
        sdk.cluster.happened(match index {
            Some(index) if index.is_global => "several pages of a global index",
            Some(_) => "several pages of a local index",
            None => "several pages of a DynamoDB table",
        });
    }
}

impl<'a> PagedRead<'a> {
    pub(super) fn scan(table: &'a str, schema: &'a TableSchema, index: Option<&'a Index>, limit: usize) -> Self {
        let key = index.map_or(&schema.key, |index| &index.key);
        Self { table, index, key, partition: None, least_sort_key: None, is_reversed: false, limit }
    }

    /// The query of the partition key that this item has.
    pub(super) fn query_around(&self, item: &'a Value) -> Self {
        Self { partition: item[&self.key.partition.name]["S"].as_str(), ..*self }
    }

    fn is_global(&self) -> bool {
        self.index.is_some_and(|index| index.is_global)
    }

    fn sort_key<'i>(&self, item: &'i Value) -> Option<&'i str> {
        item[&self.key.sort.as_ref()?.name]["S"].as_str()
    }

    /// Whether an item is in the range of this read.
    pub(super) fn covers(&self, item: &Value) -> bool {
        self.key.attributes().all(|attribute| item.get(&attribute.name).is_some())
            && self.partition.is_none_or(|partition| item[&self.key.partition.name]["S"] == partition)
            && self.sort_key(item) >= self.least_sort_key
    }

    pub(super) fn request(&self) -> Value {
        let mut request = json!({"TableName": self.table, "Limit": self.limit});
        if let Some(index) = self.index {
            request["IndexName"] = json!(index.name);
        }
        if let Some(partition) = self.partition {
            let mut condition = format!("{} = :partition", self.key.partition.name);
            request["ExpressionAttributeValues"] = json!({":partition": {"S": partition}});
            if let Some(sort) = &self.key.sort
                && let Some(least) = self.least_sort_key
            {
                condition += &format!(" AND {} >= :least", sort.name);
                request["ExpressionAttributeValues"][":least"] = json!({"S": least});
            }
            request["KeyConditionExpression"] = json!(condition);
            request["ScanIndexForward"] = json!(!self.is_reversed);
        }
        request
    }

    /// Reads and checks all pages; `None` after an error.
    pub(super) async fn items(&self, sdk: &mut Sdk<'_>) -> Option<Vec<Value>> {
        let cluster = sdk.cluster;
        let asked = cluster.now();
        let operation = if self.partition.is_some() { "Query" } else { "Scan" };
        let mut request = self.request();
        let mut items = Vec::new();
        loop {
            let (span, page) = sdk.access(self.table, operation, &request).await;
            let page = page?;
            if let Err(fault) = self.add_page(&page, &mut items) {
                cluster.fail(format!("the {operation} {request} of {span:?} {fault}: {page} after {}", json!(items)));
                return None;
            }
            if self.table == GOODS {
                for item in elements(&page["Items"]) {
                    check_item(cluster, &tables::key_of(item), item, span);
                }
            }
            let Some(last) = page.get("LastEvaluatedKey") else {
                self.check_omissions(cluster, &items, Span { asked, ..span });
                return Some(items);
            };
            request["ExclusiveStartKey"] = last.clone();
        }
    }

    fn add_page(&self, page: &Value, items: &mut Vec<Value>) -> Result<(), &'static str> {
        let new = elements(&page["Items"]);
        if new.len() > self.limit || new.len() < self.limit && page.get("LastEvaluatedKey").is_some() {
            return Err("is neither full nor the last page");
        }
        for item in new {
            if !self.covers(item) {
                return Err("has an item outside its range");
            }
            // An item that moves during the read may show at two keys of an index.
            let is_same = |other: &Value| {
                tables::key_of(other) == tables::key_of(item)
                    && self.key.attributes().all(|attribute| other[&attribute.name] == item[&attribute.name])
            };
            if items.iter().any(is_same) {
                return Err("repeats an item");
            }
            if let Some(last) = items.last()
                && self.partition.is_some()
                && self.sort_key(last) != self.sort_key(item)
                && self.is_reversed != (self.sort_key(last) > self.sort_key(item))
            {
                return Err("is out of order");
            }
            items.push(item.clone());
        }
        Ok(())
    }

    /// An item that has stayed at one key of the range must show. Only a global index may lag.
    fn check_omissions(&self, cluster: &Cluster, items: &[Value], span: Span) {
        if self.table != GOODS || self.is_global() {
            return;
        }
        for key in tables::keys() {
            let states = readable(cluster, &key, span);
            let stays = |item| self.covers(item) && self.sort_key(item) == self.sort_key(&states[0]);
            if states.iter().all(stays) && items.iter().all(|item| tables::key_of(item) != key) {
                cluster.fail(format!("{} of {span:?} lacks {}", self.request(), json!(states)));
            }
        }
    }
}
