//! The tags of a table.

use cartwheel_items::{Json, echo};
use serde_json::{Value, json};

use crate::error::{Error, ErrorName};
use crate::reply::reply_with;
use crate::store::{Access, Store, Table, Tags};
use crate::table_names::name_in_arn;

const MAX_TAGS: usize = 50;

fn check_count(tags: &Tags) -> Result<(), Error> {
    if tags.len() > MAX_TAGS {
        return Err(Error::parameter(format!("Too many tags: a table can have at most {MAX_TAGS}")));
    }
    Ok(())
}

pub fn read(request: Json) -> Result<Tags, Error> {
    let mut tags = Tags::new();
    for tag in request.get("Tags").elements()? {
        let key = tag.entry()?.get("Key").text_or_empty()?;
        let value = tag.get("Value").text_or_empty()?;
        if !(1..=128).contains(&key.chars().count()) {
            return Err(Error::parameter("Tag key must be between 1 and 128 characters"));
        }
        if value.chars().count() > 256 || !tag.has("Value") {
            return Err(Error::parameter("Tag value must be between 0 and 256 characters"));
        }
        tags.insert(key.to_owned(), value.to_owned());
        check_count(&tags)?;
    }
    Ok(tags)
}

pub async fn attach(store: &impl Store, table: &Table, new: &Tags) -> Result<(), Error> {
    let change = |tags: &mut Tags| {
        tags.extend(new.clone());
        check_count(tags)
    };
    store.change_tags(table, change).await
}

async fn table_of(store: &impl Store, request: Json<'_>, access: Access) -> Result<Table, Error> {
    let arn = request.get("ResourceArn").text_or_empty()?;
    if arn.is_empty() {
        return Err(Error::invalid("Invalid TableArn"));
    }
    let Some(name) = name_in_arn(arn) else {
        return Err(Error::invalid(format!("Invalid TableArn: Invalid ResourceArn provided as input {}", echo(arn))));
    };
    let message = || format!("Requested resource not found: ResourcArn: {} not found", echo(arn));
    store.table(name, access).await?.ok_or_else(|| Error::new(ErrorName::ResourceNotFound, message()))
}

pub async fn add(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let tags = read(request)?;
    if tags.is_empty() {
        return Err(Error::invalid("Atleast one Tag needs to be provided as Input."));
    }
    attach(store, &table_of(store, request, Access::Admin).await?, &tags).await?;
    Ok(Vec::new())
}

pub async fn remove(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let keys = request.get("TagKeys").elements()?.map(Json::text_or_empty).collect::<Result<Vec<_>, _>>()?;
    if keys.is_empty() {
        return Err(Error::invalid("Atleast one Tag Key needs to be provided as Input."));
    }
    let change = |tags: &mut Tags| {
        for key in &keys {
            tags.remove(*key);
        }
        Ok(())
    };
    store.change_tags(&table_of(store, request, Access::Admin).await?, change).await?;
    Ok(Vec::new())
}

pub async fn list(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let tags = store.tags(&table_of(store, request, Access::Read).await?).await?;
    Ok(reply_with("Tags", &Value::from_iter(tags.iter().map(|(key, value)| json!({"Key": key, "Value": value})))))
}
