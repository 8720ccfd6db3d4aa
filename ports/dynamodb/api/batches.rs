//! `BatchGetItem` and `BatchWriteItem`.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_items::{
    Action, CapacityDetail, Item, ItemWrite, Json, KEY_MISMATCH, Value, Wording, WriteOutcome, check_key, check_size,
    echo, read_item,
};

use crate::capacity::{Consumed, Rate, report_collections};
use crate::constraints::{Member, NAME_PATTERN, Violations, is_valid_name, outside, show};
use crate::error::{Error, ErrorName};
use crate::expressions::{Wanted, mixed_styles};
use crate::reply::{Array, Object};
use crate::store::{Access, Store, StoredItem, Table};
use crate::table_names::{self, without_arn};

const MAX_GETS: usize = 100;
const MAX_WRITES: usize = 25;
/// The limit on the JSON of the items in one reply.
const MAX_REPLY_BYTES: usize = 16_000_000;
const DUPLICATES: &str = "Provided list of item keys contains duplicates";

/// Whether two keys name the same item. An incomplete key names none.
pub fn has_duplicates<'a>(keys: impl Iterator<Item = (&'a Table, &'a Item)>) -> bool {
    let mut seen = BTreeSet::new();
    for (table, item) in keys {
        let parts = table.schema.key.attributes().map(|attribute| item.get(&attribute.name)?.key_bytes());
        if let Some(key) = parts.collect::<Option<Vec<_>>>()
            && !seen.insert((&table.name, key))
        {
            return true;
        }
    }
    false
}

/// Maps each failed item to `None`. If all items have failed, returns the most severe of their errors instead.
fn processed<T>(results: Vec<Result<T, Error>>) -> Result<Vec<Option<T>>, Error> {
    if results.iter().all(Result::is_err) {
        // Only `InternalServerError` admits that a write may have been applied, and no retry cures a lasting error.
        let rank = |error: &&Error| match error.name {
            ErrorName::InternalServerError => 0,
            ErrorName::Throttling | ErrorName::ServiceUnavailable => 2,
            _ => 1,
        };
        if let Some(error) = results.iter().filter_map(|result| result.as_ref().err()).min_by_key(rank) {
            return Err(error.clone());
        }
    }
    Ok(results.into_iter().map(Result::ok).collect())
}

fn map_violation(tables: Json, part: &str, rules: &str) -> String {
    let shown = show(tables);
    format!(
        "Value '{shown}' at 'requestItems' failed to satisfy constraint: Map {part} must satisfy constraint: [{rules}]"
    )
}

fn length_rules(least: usize, most: usize) -> String {
    format!(
        "Member must have length less than or equal to {most}, Member must have length greater than or equal to {least}"
    )
}

fn check_names(tables: Json, violations: &mut Violations) -> Result<(), Error> {
    if !tables.members()?.all(|(name, _)| is_valid_name(without_arn(name))) {
        violations.add(map_violation(tables, "keys", &format!("{}, Member must {NAME_PATTERN}", length_rules(3, 255))));
    }
    Ok(())
}

/// What a batch asks of one table.
struct Gets<'a> {
    name: &'a str,
    request: Json<'a>,
    keys: Vec<Item>,
    wanted: Wanted,
    rate: Rate,
}

fn read_gets(request: Json<'_>) -> Result<(Vec<Gets<'_>>, CapacityDetail), Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let tables = violations.require(root.get("RequestItems"));
    violations.check()?;
    violations.must_at("RequestItems", outside("length", tables.entries()?.count(), 1..=MAX_GETS));
    let mut total = 0;
    for (name, request) in tables.json.members()? {
        let count = request.entry()?.get("Keys").elements()?.count();
        violations.must_at(&format!("RequestItems.{}.member.Keys", echo(name)), outside("length", count, 1..=MAX_GETS));
        violations.check()?;
        total += count;
    }
    check_names(tables.json, &mut violations)?;
    let detail = violations.capacity_detail(root)?;
    for table in tables.entries()? {
        violations.count(table.get("AttributesToGet"), 1..=usize::MAX)?;
    }
    violations.check()?;
    if total > MAX_GETS {
        return Err(Error::invalid("Too many items requested for the BatchGetItem call"));
    }
    let tables = BTreeMap::from_iter(tables.json.members()?);
    if ["AttributesToGet", "ProjectionExpression"].iter().all(|style| tables.values().any(|table| table.has(style))) {
        return Err(mixed_styles("AttributesToGet", "ProjectionExpression").into());
    }
    let mut all = Vec::new();
    for (name, request) in tables {
        let keys = request.get("Keys").elements()?.map(|key| read_item(key, Wording::Current));
        let keys = keys.collect::<Result<_, _>>()?;
        let rate = Rate::of_read(request.get("ConsistentRead").flag()? == Some(true));
        all.push(Gets { name, request, keys, wanted: Wanted::read(request)?, rate });
    }
    Ok((all, detail))
}

pub async fn get(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let (all, detail) = read_gets(request)?;
    let mut tables = Vec::new();
    for gets in &all {
        tables.push(table_names::open(store, without_arn(gets.name), Access::Read).await?);
    }
    let mut keys = Vec::new();
    for (table, gets) in tables.iter().zip(&all) {
        for key in &gets.keys {
            check_key(key, &table.schema.key)?;
            keys.push((table, key));
        }
    }
    if has_duplicates(keys.iter().copied()) {
        return Err(Error::invalid(DUPLICATES));
    }

    let mut results = processed(store.get(&keys).await)?.into_iter();
    let mut answer = Answer {
        responses: Object::default(),
        unprocessed: Object::default(),
        consumed: Consumed::new(detail),
        bytes: 0,
    };
    for (table, gets) in tables.iter().zip(&all) {
        answer.add(table, gets, &mut results)?;
    }
    let mut reply = Object::default();
    answer.consumed.report_all(&mut reply);
    reply.put_object("UnprocessedKeys", answer.unprocessed);
    reply.put_object("Responses", answer.responses);
    Ok(reply.finish())
}

struct Answer<'a> {
    responses: Object,
    unprocessed: Object,
    consumed: Consumed<'a>,
    /// The JSON bytes of the items so far, including the first item that had no room.
    bytes: usize,
}

impl<'a> Answer<'a> {
    /// Takes one result for each key of `gets`. A key that has failed or has no room goes into `UnprocessedKeys`.
    fn add(
        &mut self,
        table: &'a Table,
        gets: &Gets,
        results: impl Iterator<Item = Option<StoredItem>>,
    ) -> Result<(), Error> {
        let render = gets.wanted.renderer();
        let mut items = Array::default();
        let mut left = Array::default();
        for (key, result) in gets.keys.iter().zip(results) {
            match result {
                Some(item) if self.bytes <= MAX_REPLY_BYTES => {
                    let item = item.0.map(&render).transpose()?;
                    self.consumed.add_read(table, None, gets.rate, item.as_ref().map_or(0, |(size, _)| *size));
                    if let Some((_, json)) = item
                        && !self.push(&json, &mut items)
                    {
                        left.push_item(key);
                    }
                }
                _ => left.push_item(key),
            }
        }
        self.responses.put_array(gets.name, items);
        if left.bytes() > 0 {
            let mut again = Object::default();
            again.put_array("Keys", left);
            for member in ["AttributesToGet", "ConsistentRead", "ExpressionAttributeNames", "ProjectionExpression"] {
                if gets.request.has(member) {
                    again.put(member, &gets.request.get(member));
                }
            }
            self.unprocessed.put_object(gets.name, again);
        }
        Ok(())
    }

    /// Appends the item if the reply has room for it, and returns whether it had. The first item always fits.
    fn push(&mut self, json: &[u8], items: &mut Array) -> bool {
        let is_first = self.bytes == 0;
        let before = items.bytes();
        items.push_json(json);
        self.bytes += items.bytes() - before;
        let has_room = is_first || self.bytes <= MAX_REPLY_BYTES;
        if !has_room {
            items.truncate(before);
        }
        has_room
    }
}

fn check_write_counts(tables: Json, violations: &mut Violations) -> Result<(), Error> {
    let mut total = 0;
    for (name, requests) in tables.members()? {
        let count = requests.elements()?.count();
        total += count;
        if count > MAX_WRITES {
            violations
                .must_at(&format!("RequestItems.{}.member", echo(name)), outside("length", count, 1..=MAX_WRITES));
            return Ok(());
        }
        if count == 0 || total > MAX_WRITES {
            violations.add(map_violation(tables, "value", &length_rules(1, MAX_WRITES)));
            return Ok(());
        }
    }
    if total == 0 {
        return Err(Error::invalid("The requestItems parameter is required for BatchWriteItem"));
    }
    Ok(())
}

fn read_write(request: Json, detail: CapacityDetail) -> Result<ItemWrite, Error> {
    let put = request.entry()?.get("PutRequest").object()?;
    let delete = request.get("DeleteRequest").object()?;
    if put.is_null() == delete.is_null() {
        return Err(Error::invalid(
            "Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported \
             datatypes",
        ));
    }
    let mut write = if put.is_null() {
        ItemWrite::new(Action::Delete, read_item(delete.get("Key"), Wording::Older)?)
    } else {
        let item = read_item(put.get("Item"), Wording::Older)?;
        check_size(&item)?;
        ItemWrite::new(Action::Put, item)
    };
    write.returns.capacity = detail;
    Ok(write)
}

fn check_writes(writes: &[(&Table, ItemWrite)]) -> Result<(), Error> {
    for (table, write) in writes {
        for attribute in table.schema.key.attributes() {
            if write.key().get(&attribute.name).and_then(Value::key_type) != Some(attribute.key_type) {
                return Err(Error::invalid(KEY_MISMATCH));
            }
        }
        write.check(&table.schema)?;
    }
    if has_duplicates(writes.iter().map(|(table, write)| (*table, write.key()))) {
        return Err(Error::invalid(DUPLICATES));
    }
    Ok(())
}

pub async fn write(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let by_table = request.get("RequestItems");
    let mut violations = Violations::default();
    check_write_counts(by_table, &mut violations)?;
    let detail = violations.capacity_detail(root)?;
    let wants_metrics = violations.wants_metrics(root)?;
    violations.check()?;
    check_names(by_table, &mut violations)?;
    violations.check()?;
    let mut sources = Vec::new();
    let mut writes = Vec::new();
    for (name, requests) in by_table.members()? {
        for request in requests.elements()? {
            writes.push(read_write(request, detail)?);
            sources.push((name, request));
        }
    }
    let tables = table_names::open_all(store, sources.iter().map(|(name, _)| without_arn(name)), Access::Write).await?;
    let writes = Vec::from_iter(tables.iter().zip(writes));
    check_writes(&writes)?;

    let mut results = store.write(&writes).await;
    for result in &mut results {
        if let Ok(WriteOutcome::Invalid(invalid)) = result {
            *result = Err(invalid.clone().into());
        }
    }
    let outcomes = processed(results)?;
    let mut consumed = Consumed::new(detail);
    let mut unprocessed = BTreeMap::<&str, Vec<Json>>::new();
    for ((table, (name, request)), outcome) in tables.iter().zip(sources).zip(outcomes) {
        if let Some(outcome) = outcome {
            consumed.add_write(table, Rate::Standard, &outcome);
        } else {
            unprocessed.entry(name).or_default().push(request);
        }
    }
    let mut reply = Object::default();
    reply.put("UnprocessedItems", &unprocessed);
    consumed.report_all(&mut reply);
    if wants_metrics {
        report_collections(&writes, &mut reply);
    }
    Ok(reply.finish())
}
