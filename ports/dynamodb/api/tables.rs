//! The small operations on tables.

use cartwheel_items::Json;
use cartwheel_wire::table::{TableSchema, TimeToLive};
use serde_json::json;

use crate::constraints::{Member, Violations};
use crate::error::Error;
use crate::reply::{Object, reply_with};
use crate::settings::MAX_UNITS;
use crate::store::{Access, Store, Table, TableSize};
use crate::{description, table_names};

async fn table_of(store: &impl Store, request: Json<'_>, access: Access) -> Result<Table, Error> {
    table_names::find(store, table_names::of_table(request)?, access).await
}

pub async fn describe(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let table = table_of(store, request, Access::Read).await?;
    Ok(reply_with("Table", &description::describe(store, &table, store.size(&table).await)))
}

pub async fn delete(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let name = table_names::of_table(request)?;
    // A first attempt has deleted the schema and the caller's role, and the name may have another table by now.
    let reply_to_retry = || Ok(reply_with("TableDescription", &json!({"TableName": name, "TableStatus": "DELETING"})));
    if store.has_changed_a_table() {
        return reply_to_retry();
    }
    let found = table_names::find(store, name, Access::Admin).await;
    // The lookup may have fetched newer metadata, which shows that attempt's deletion.
    if store.has_changed_a_table() {
        return reply_to_retry();
    }
    let table = found?;
    if table.schema.is_protected {
        return Err(Error::invalid(
            "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection \
             first.",
        ));
    }
    store.delete_table(&table).await?;
    let mut description = description::describe(store, &table, TableSize::default());
    description["TableStatus"] = json!("DELETING");
    Ok(reply_with("TableDescription", &description))
}

pub async fn list(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let after = violations.name(root.get("ExclusiveStartTableName"))?;
    let limit = violations.integer(root.get("Limit"), 1..=100)?.unwrap_or(100) as usize;
    violations.check()?;
    let mut names = Vec::from_iter(store.tables().into_iter().map(|table| table.name));
    names.retain(|name| name.as_str() > after);
    let mut reply = Object::default();
    if names.len() > limit {
        names.truncate(limit);
        reply.put("LastEvaluatedTableName", &names.last());
    }
    reply.put("TableNames", &names);
    Ok(reply.finish())
}

pub async fn describe_ttl(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let description = match &table_of(store, request, Access::Read).await?.schema.ttl {
        Some(ttl) => json!({"TimeToLiveStatus": "ENABLED", "AttributeName": ttl.attribute}),
        None => json!({"TimeToLiveStatus": "DISABLED"}),
    };
    Ok(reply_with("TimeToLiveDescription", &description))
}

pub async fn update_ttl(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let name = table_names::of_table(request)?;
    let mut violations = Violations::default();
    let specification = violations.require(root.get("TimeToLiveSpecification"));
    specification.json.object()?;
    violations.check()?;
    let enables = violations.require(specification.get("Enabled")).json.flag()? == Some(true);
    let attribute = violations.attribute_name(specification)?;
    violations.check()?;
    let change = |schema: &TableSchema| {
        let ttl = match &schema.ttl {
            Some(ttl) if ttl.attribute != attribute => {
                Err("TimeToLive is already enabled with a different attribute name")
            }
            Some(_) if enables => Err("TimeToLive is already enabled"),
            Some(_) => Ok(None),
            None if enables => Ok(Some(TimeToLive { attribute: attribute.to_owned(), is_backfilling: true })),
            None => Err("TimeToLive is already disabled"),
        };
        Ok(TableSchema { ttl: ttl.map_err(Error::invalid)?, ..schema.clone() })
    };
    store.update_table(&table_names::find(store, name, Access::Admin).await?, change).await?;
    Ok(reply_with("TimeToLiveSpecification", &json!({"AttributeName": attribute, "Enabled": enables})))
}

pub async fn describe_kinesis(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let table = table_of(store, request, Access::Read).await?;
    Ok(json!({"TableName": table.name, "KinesisDataStreamDestinations": []}).to_string().into_bytes())
}

/// The most that a request may provision.
pub fn describe_limits() -> Vec<u8> {
    let mut reply = Object::default();
    for limit in ["AccountMaxRead", "AccountMaxWrite", "TableMaxRead", "TableMaxWrite"] {
        reply.put(&format!("{limit}CapacityUnits"), &MAX_UNITS);
    }
    reply.finish()
}
