//! `GetItem`, `PutItem`, `UpdateItem` and `DeleteItem`.

use cartwheel_items::{
    Action, Fault, Invalid, Item, Json, ReturnValues, Returns, Wording, WriteOutcome, check_key, check_size, read_item,
};

use crate::capacity::{Consumed, Rate, collection_key, collection_metrics};
use crate::constraints::{Member, Violations, violation};
use crate::error::{Error, ErrorName};
use crate::expressions::{Verb, Wanted, item_write};
use crate::reply::Object;
use crate::store::{Access, Store};
use crate::table_names;

pub const CONDITION_FAILED: &str = "The conditional request failed";

fn only<T>(mut results: Vec<Result<T, Error>>) -> Result<T, Error> {
    results.pop().ok_or_else(|| Error::new(ErrorName::InternalServerError, "The store has given no result"))?
}

pub async fn get(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let rate = Rate::of_read(request.get("ConsistentRead").flag()? == Some(true));
    violations.require(root.get("Key"));
    let name = table_names::of_items(root, &mut violations)?;
    let detail = violations.capacity_detail(root)?;
    violations.count(root.get("AttributesToGet"), 1..=usize::MAX)?;
    violations.check()?;
    let key = read_item(request.get("Key"), Wording::Current)?;
    let wanted = Wanted::read(request)?;
    let table = table_names::open(store, name, Access::Read).await?;
    check_key(&key, &table.schema.key)?;

    let item = only(store.get(&[(&table, &key)]).await)?.0.map(wanted.renderer()).transpose()?;
    let mut reply = Object::default();
    let mut consumed = Consumed::new(detail);
    consumed.add_read(&table, None, rate, item.as_ref().map_or(0, |(size, _)| *size));
    consumed.report_one(&mut reply);
    if let Some((_, json)) = item {
        reply.put_json("Item", &json);
    }
    Ok(reply.finish())
}

pub async fn write(store: &impl Store, verb: Verb, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let name = table_names::of_items(root, &mut violations)?;
    violations.require(root.get(verb.subject()));
    let (returns, wants_metrics) = read_returns(verb, root, violations)?;
    let write = item_write(verb, request, returns, Wording::Current).map_err(as_violation)?;
    if verb == Verb::Put {
        check_size(&write.item)?;
    }
    let table = table_names::open(store, name, Access::Write).await?;
    write.check(&table.schema)?;
    // In a transaction, DynamoDB checks only the resulting item (paritysuite/dynamodb-conformance, itemSizeBySurface).
    if let Action::Update(update) = &write.action {
        update.check_operand_size(&write.constants)?;
    }

    let mut reply = Object::default();
    if wants_metrics && let Some(key) = collection_key(&table, &write) {
        reply.put_object("ItemCollectionMetrics", collection_metrics(&key));
    }
    let outcome = only(store.write(&[(&table, write)]).await)?;
    let mut consumed = Consumed::new(returns.capacity);
    consumed.add_write(&table, Rate::Standard, &outcome);
    consumed.report_one(&mut reply);
    reply.put_item("Attributes", attributes_of(outcome)?.as_ref());
    Ok(reply.finish())
}

/// The `ReturnValues` of a successful write, or the API error of a failed one.
pub fn attributes_of(outcome: WriteOutcome) -> Result<Option<Item>, Error> {
    match outcome {
        WriteOutcome::Done { attributes, .. } => Ok(attributes),
        WriteOutcome::Invalid(invalid) => Err(invalid.into()),
        WriteOutcome::ConditionFailed { old } => {
            let mut error = Error::new(ErrorName::ConditionalCheckFailed, CONDITION_FAILED);
            error.details.put_item("Item", old.as_ref());
            Err(error)
        }
    }
}

/// Single writes report most mistakes as violations.
fn as_violation(invalid: Invalid) -> Error {
    match invalid.fault {
        Fault::Other | Fault::EmptySet | Fault::FalseNull => violation(invalid),
        _ => invalid.into(),
    }
}

/// Reads what the write is to return, and whether item collection metrics are wanted.
fn read_returns(verb: Verb, root: Member, mut violations: Violations) -> Result<(Returns, bool), Error> {
    if verb == Verb::Update {
        // DynamoDB's `UpdateItem` stops at the first mistake, and reports the last two without a count of errors.
        violations.check()?;
        return_values(root, &mut violations)?;
        violations.wants_metrics(root)?;
        violations.check()?;
        violations.wants_old_on_failure(root)?;
        violations.capacity_detail(root)?;
        violations.check_first()?;
    }
    let capacity = violations.capacity_detail(root)?;
    let values = return_values(root, &mut violations)?;
    let wants_metrics = violations.wants_metrics(root)?;
    let old_on_failure = violations.wants_old_on_failure(root)?;
    violations.check()?;
    if verb != Verb::Update && !matches!(values, ReturnValues::None | ReturnValues::AllOld) {
        return Err(violation("ReturnValues can only be ALL_OLD or NONE"));
    }
    Ok((Returns { values, old_on_failure, capacity }, wants_metrics))
}

fn return_values(root: Member, violations: &mut Violations) -> Result<ReturnValues, Error> {
    Ok(match root.json.get("ReturnValues").text()? {
        None | Some("NONE") => ReturnValues::None,
        Some("ALL_OLD") => ReturnValues::AllOld,
        Some("UPDATED_OLD") => ReturnValues::UpdatedOld,
        Some("ALL_NEW") => ReturnValues::AllNew,
        Some("UPDATED_NEW") => ReturnValues::UpdatedNew,
        Some(_) => {
            violations.add(
                "Failed to satisfy constraint: Member must satisfy enum value set: [ALL_OLD, UPDATED_OLD, ALL_NEW, \
                 UPDATE_NEW, NONE]",
            );
            ReturnValues::None
        }
    })
}
