//! Paged queries and scans of a table or an index.

use std::time::Duration;

use cartwheel::table::{Index, KeySchema, TableSchema};
use futures::future::join;
use serde_json::{Value, json};

use super::items::{check_item, elements, move_back_and_forth, readable};
use super::sdk::Sdk;
use super::tables::{self, BY_COLOUR, GOODS, INDEX_KEYS, PARTITION_KEYS};
use crate::clients::cluster::Cluster;
use crate::history::{Span, indexed_since};
use crate::time::{millis, secs};

/// How long after a move the item's old entry still serves a page (docs/using/DYNAMODB.md).
const MOVE_GRACE: Duration = secs(4);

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

/// Queries a partition of a global index, while an item changes its sort key in it.
pub(super) async fn read_beside_moves(sdk: &mut Sdk<'_>) {
    let cluster = sdk.cluster;
    let Some(schema) = tables::find(cluster, GOODS).and_then(|bucket| bucket.table) else {
        return;
    };
    let index = schema.indexes.iter().find(|index| index.name == BY_COLOUR.0);
    let colour = *sdk.dice.pick(&INDEX_KEYS);
    let mut read = PagedRead::scan(GOODS, &schema, index, tables::keys().len() + 1);
    (read.partition, read.is_reversed) = (Some(colour), sdk.dice.one_in(2));
    let queries = async {
        let mut sdk = Sdk::new(cluster);
        for _ in 0..4 {
            cluster.sleep(millis(sdk.dice.below(30))).await;
            if read.items(&mut sdk).await.is_none() {
                return;
            }
        }
    };
    join(move_back_and_forth(sdk, colour), queries).await;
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
            if let Err(fault) = self.add_page(&page, span, &mut items) {
                cluster.fail(format!("the {operation} {request} of {span:?} {fault}: {page} after {}", json!(items)));
                return None;
            }
            if self.table == GOODS {
                for item in elements(&page["Items"]) {
                    check_item(cluster, &tables::key_of(item), item, span);
                }
                self.check_index_page(cluster, &request, &page, span);
            }
            let Some(last) = page.get("LastEvaluatedKey") else {
                self.check_omissions(cluster, &items, Span { asked, ..span });
                return Some(items);
            };
            request["ExclusiveStartKey"] = last.clone();
        }
    }

    fn add_page(&self, page: &Value, span: Span, items: &mut Vec<Value>) -> Result<(), &'static str> {
        let new = elements(&page["Items"]);
        let is_short = new.len() < self.limit && page.get("LastEvaluatedKey").is_some();
        // A read returns its progress after five seconds (DYNAMODB.md), except the Scan of a global index.
        let may_be_progress =
            (self.partition.is_some() || !self.is_global()) && span.ended >= span.asked + Duration::from_secs(5);
        if new.len() > self.limit || is_short && !may_be_progress {
            return Err("is neither full nor the last page");
        }
        for (position, item) in new.iter().enumerate() {
            if new[..position].iter().any(|other| tables::key_of(other) == tables::key_of(item)) {
                return Err("has an item twice");
            }
            if !self.covers(item) {
                return Err("has an item outside its range");
            }
            // An item that moves between two pages may show at two keys of an index.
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

    /// An item must show in a page of a global index if it has been in the page's range and in one partition of the index
    /// throughout, and its entries were written.
    fn check_index_page(&self, cluster: &Cluster, request: &Value, page: &Value, span: Span) {
        let (start, end) = (request.get("ExclusiveStartKey"), page.get("LastEvaluatedKey"));
        // The order of the partitions in a scan is not known.
        if !self.is_global() || self.partition.is_none() && (start.is_some() || end.is_some()) {
            return;
        }
        let (low, high) = if self.is_reversed { (end, start) } else { (start, end) };
        for key in tables::keys() {
            let states = self.indexed_states(cluster, &key, span);
            let is_in_range = |item: &Value| {
                self.covers(item)
                    && item[&self.key.partition.name] == states[0][&self.key.partition.name]
                    && low.is_none_or(|low| self.sort_key(item) > self.sort_key(low))
                    && high.is_none_or(|high| self.sort_key(item) < self.sort_key(high))
            };
            if states.is_empty() || !states.iter().all(is_in_range) {
                continue;
            }
            if elements(&page["Items"]).iter().all(|item| tables::key_of(item) != key) {
                cluster.fail(format!("the page {page} of {request} of {span:?} lacks {}", json!(states)));
            }
            if states.iter().any(|item| self.sort_key(item) != self.sort_key(&states[0])) {
                cluster.happened("an item that moved during a page of a global index");
            }
        }
    }

    /// The states of an item from its last write before a read of a global index to the end of the read. Empty if the
    /// index may lack the item's entry.
    fn indexed_states(&self, cluster: &Cluster, key: &Value, span: Span) -> Vec<Value> {
        let history = cluster.history.borrow();
        // The other index is created and deleted during the run, and its entries are the backfill's.
        let is_as_old_as_the_table = self.index.is_some_and(|index| index.name == BY_COLOUR.0);
        if !is_as_old_as_the_table || history.rollback.is_some() || history.had_a_full_disk_since(Duration::ZERO) {
            return Vec::new();
        }
        let writes =
            Vec::from_iter(history.item_writes.iter().filter(|write| write.table == GOODS && write.key == *key));
        let has_entry = |item: &Value| self.key.attributes().all(|attribute| item.get(&attribute.name).is_some());
        match indexed_since(&writes, span.asked, has_entry) {
            Some(asked) if span.ended <= asked + MOVE_GRACE => readable(cluster, key, Span { asked, ..span }),
            _ => Vec::new(),
        }
    }

    /// An item that has stayed at one key of the range must show in some page.
    fn check_omissions(&self, cluster: &Cluster, items: &[Value], span: Span) {
        if self.table != GOODS {
            return;
        }
        for key in tables::keys() {
            let states =
                if self.is_global() { self.indexed_states(cluster, &key, span) } else { readable(cluster, &key, span) };
            let stays = |item: &Value| {
                self.covers(item) && self.key.attributes().all(|part| item[&part.name] == states[0][&part.name])
            };
            if !states.is_empty() && states.iter().all(stays) && items.iter().all(|item| tables::key_of(item) != key) {
                cluster.fail(format!("{} of {span:?} lacks {}", self.request(), json!(states)));
            }
        }
    }
}
