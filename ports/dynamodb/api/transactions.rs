//! `TransactGetItems` and `TransactWriteItems`.

use cartwheel_items::{
    Action, CapacityDetail, Fault, Invalid, ItemWrite, Json, ReturnValues, Returns, Wording, WriteOutcome, check_key,
    check_size, item_size, read_item,
};

use crate::batches::has_duplicates;
use crate::capacity::{Consumed, Rate, report_collections};
use crate::constraints::{Member, Violations, outside};
use crate::error::{Error, ErrorName};
use crate::expressions::{Verb, Wanted, item_write};
use crate::reply::{Array, Object};
use crate::single_items::CONDITION_FAILED;
use crate::store::{Access, ClientToken, Store, Table, Transacted};
use crate::table_names;

const MAX_ITEMS: usize = 100;
const MAX_BYTES: usize = 4 << 20;
const DUPLICATES: &str = "Transaction request cannot include multiple operations on one item";
const TOO_LARGE: &str = "Collection size of items exceeded, which can also be caused by the aggregate size of the \
                         items in the transaction exceeding the 4MB limit";
const VERBS: [(&str, Verb); 4] =
    [("Put", Verb::Put), ("Update", Verb::Update), ("Delete", Verb::Delete), ("ConditionCheck", Verb::Check)];

fn parts<'p, 'a>(root: &'p Member<'p, 'a>) -> Result<Member<'p, 'a>, Error> {
    let mut violations = Violations::default();
    let parts = violations.require(root.get("TransactItems"));
    violations.count(parts, 1..=usize::MAX)?;
    violations.must_at("TransactItems", outside("length", parts.json.elements()?.count(), 0..=MAX_ITEMS));
    violations.check()?;
    Ok(parts)
}

fn cancellation(outcomes: &[WriteOutcome]) -> Error {
    let mut codes = Vec::new();
    let mut reasons = Array::default();
    for outcome in outcomes {
        let mut reason = Object::default();
        let code = match outcome {
            WriteOutcome::Done { .. } => "None",
            WriteOutcome::ConditionFailed { old } => {
                reason.put("Message", &CONDITION_FAILED);
                reason.put_item("Item", old.as_ref());
                "ConditionalCheckFailed"
            }
            WriteOutcome::Invalid(invalid) => {
                reason.put("Message", &invalid.message);
                "ValidationError"
            }
        };
        reason.put("Code", &code);
        reasons.push_object(reason);
        codes.push(code);
    }
    let codes = codes.join(", ");
    let message = format!("Transaction cancelled, please refer cancellation reasons for specific reasons [{codes}]");
    let mut error = Error::new(ErrorName::TransactionCanceled, message);
    error.details.put_array("CancellationReasons", reasons);
    error
}

/// An empty key in a write is no cancellation reason, but an error of the request.
fn write_failure(outcomes: &[WriteOutcome]) -> Error {
    for outcome in outcomes {
        if let WriteOutcome::Invalid(invalid) = outcome
            && invalid.fault == Fault::EmptyKey
        {
            return invalid.clone().into();
        }
    }
    cancellation(outcomes)
}

/// One outcome for each check if any check has failed; `None` if all have passed.
fn failures(checks: impl Iterator<Item = Result<(), Invalid>>) -> Option<Vec<WriteOutcome>> {
    let outcomes: Vec<_> =
        checks.map(|check| check.map_or_else(WriteOutcome::Invalid, |()| WriteOutcome::done())).collect();
    if outcomes.iter().all(WriteOutcome::is_done) { None } else { Some(outcomes) }
}

pub async fn get(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let detail = violations.capacity_detail(root)?;
    let mut names = Vec::new();
    let mut keys = Vec::new();
    let mut wanted = Vec::new();
    for part in parts(&root)?.elements()? {
        let get = violations.require(part.get("Get"));
        if !get.json.object()?.is_null() {
            names.push(table_names::of_part(get, &mut violations)?);
            keys.push(read_item(violations.require(get.get("Key")).json, Wording::Older)?);
            wanted.push(Wanted::read(get.json)?);
        }
    }
    violations.check()?;
    let tables = table_names::open_all(store, names.into_iter(), Access::Read).await?;
    let keys = Vec::from_iter(tables.iter().zip(&keys));
    if let Some(outcomes) = failures(keys.iter().map(|(table, key)| check_key(key, &table.schema.key))) {
        return Err(cancellation(&outcomes));
    }
    if has_duplicates(keys.iter().copied()) {
        return Err(Error::invalid(DUPLICATES));
    }

    let items = store.get_snapshot(&keys).await?;
    let mut bytes = 0;
    let mut consumed = Consumed::new(detail);
    let mut responses = Array::default();
    for ((table, wanted), item) in tables.iter().zip(wanted).zip(items) {
        let item = item.decode()?;
        bytes += item.as_ref().map_or(0, item_size);
        if bytes > MAX_BYTES {
            return Err(Error::invalid(TOO_LARGE));
        }
        consumed.add_get(table, Rate::TransactionalRead, item.as_ref());
        let mut response = Object::default();
        if let Some(item) = item.map(wanted.projector())
            && !item.is_empty()
        {
            response.put_item("Item", Some(&item));
        }
        responses.push_object(response);
    }
    let mut reply = Object::default();
    consumed.report_all(&mut reply);
    reply.put_array("Responses", responses);
    Ok(reply.finish())
}

fn verb_of(part: Json) -> Result<(&'static str, Verb), Error> {
    let mut present = VERBS.into_iter().filter(|(member, _)| part.has(member));
    let problem = match (present.next(), present.next()) {
        (Some(verb), None) => return Ok(verb),
        (None, _) => "Invalid Request: TransactWriteRequest should contain Delete or Put or Update request",
        _ => "TransactItems can only contain one of Check, Put, Update or Delete",
    };
    Err(Error::invalid(problem))
}

/// The writes, and the name of the table of each.
fn read_writes<'a>(parts: Member<'_, 'a>, capacity: CapacityDetail) -> Result<(Vec<ItemWrite>, Vec<&'a str>), Error> {
    let mut violations = Violations::default();
    let mut names = Vec::new();
    let mut requests = Vec::new();
    for part in parts.elements()? {
        let (member, verb) = verb_of(part.json)?;
        let write = part.get(member);
        requests.push((verb, write.json.object()?, violations.wants_old_on_failure(write)?));
        names.push(table_names::of_part(write, &mut violations)?);
        violations.require(write.get(verb.subject()));
        if verb == Verb::Update {
            violations.require(write.get("UpdateExpression"));
        } else if verb == Verb::Check {
            violations.require(write.get("ConditionExpression"));
        }
    }
    violations.check()?;
    let mut writes = Vec::new();
    for (verb, request, old_on_failure) in requests {
        let returns = Returns { values: ReturnValues::None, old_on_failure, capacity };
        let write = item_write(verb, request, returns, Wording::Older)?;
        if verb == Verb::Put {
            check_size(&write.item)?;
        }
        writes.push(write);
    }
    Ok((writes, names))
}

fn check_writes(writes: &[(&Table, ItemWrite)]) -> Result<(), Error> {
    if has_duplicates(writes.iter().map(|(table, write)| (*table, write.key()))) {
        return Err(Error::invalid(DUPLICATES));
    }
    if writes.iter().map(|(_, write)| item_size(&write.item) + write.constants.size()).sum::<usize>() > MAX_BYTES {
        return Err(Error::invalid(TOO_LARGE));
    }
    for (table, write) in writes {
        if let Action::Update(update) = &write.action {
            update.check_keeps_key(&table.schema.key, &write.constants)?;
        }
    }
    match failures(writes.iter().map(|(table, write)| write.check(&table.schema))) {
        Some(outcomes) => Err(write_failure(&outcomes)),
        None => Ok(()),
    }
}

pub async fn write(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let parts = parts(&root)?;
    let mut violations = Violations::default();
    let token = request.get("ClientRequestToken").text()?;
    if let Some(token) = token
        && let Some(rule) = outside("length", token.chars().count(), 1..=36)
    {
        violations.must(root.get("ClientRequestToken"), &rule);
    }
    let detail = violations.capacity_detail(root)?;
    let wants_metrics = violations.wants_metrics(root)?;
    violations.check()?;
    let (writes, names) = read_writes(parts, detail)?;
    let mut tables = Vec::new();
    for (name, write) in names.into_iter().zip(&writes) {
        let access = if write.is_check() { Access::Read } else { Access::Write };
        tables.push(table_names::open(store, name, access).await?);
    }
    let writes = Vec::from_iter(tables.iter().zip(writes));
    check_writes(&writes)?;

    let mut consumed = Consumed::new(detail);
    let token = token.map(|text| ClientToken { text, digest: request.canonical_digest() });
    match store.transact(&writes, token).await? {
        Transacted::Committed(outcomes) => {
            for (table, outcome) in tables.iter().zip(&outcomes) {
                consumed.add_write(table, Rate::TransactionalWrite, outcome);
            }
        }
        Transacted::Replayed => {
            // DynamoDB charges for reading the items. We know the size only of those that were put.
            for (table, write) in &writes {
                consumed.add_get(table, Rate::TransactionalRead, Some(&write.item));
            }
        }
        Transacted::Cancelled(outcomes) => return Err(write_failure(&outcomes)),
        Transacted::TokenReused => {
            let message = "The ClientRequestToken has been used for a request with other parameters";
            return Err(Error::new(ErrorName::IdempotentParameterMismatch, message));
        }
    }
    let mut reply = Object::default();
    consumed.report_all(&mut reply);
    if wants_metrics {
        report_collections(&writes, &mut reply);
    }
    Ok(reply.finish())
}
