//! How requests name a table: by its name or its ARN.

use cartwheel_items::Json;

use crate::constraints::{Member, NAME_PATTERN, Violations, fits_name_pattern, is_valid_name, outside};
use crate::error::{Error, ErrorName};
use crate::store::{Access, Store, Table};

pub fn arn(store: &impl Store, table: &Table) -> String {
    format!("arn:aws:dynamodb:{}:000000000000:table/{}", store.region(), table.name)
}

/// The table name in an ARN, whatever its AWS partition, region and account.
pub fn name_in_arn(arn: &str) -> Option<&str> {
    let mut parts = arn.strip_prefix("arn:")?.splitn(5, ':');
    let service = parts.nth(1)?;
    let name = parts.nth(2)?.strip_prefix("table/")?;
    (service == "dynamodb" && is_valid_name(name)).then_some(name)
}

pub fn without_arn(name: &str) -> &str {
    name_in_arn(name).unwrap_or(name)
}

/// The `TableName` of an operation on items, with only its first violation. DynamoDB counts its characters.
pub fn of_items<'a>(request: Member<'_, 'a>, violations: &mut Violations) -> Result<&'a str, Error> {
    let member = violations.require(request.get("TableName"));
    let Some(name) = member.json.text()?.map(without_arn) else { return Ok("") };
    if name.is_empty() {
        violations.must_at("TableName", outside("length", 0, 1..=255));
        violations.check()?;
    } else if let Some(rule) = outside("length", name.chars().count(), 3..=255) {
        violations.must(member, &rule);
    } else if !fits_name_pattern(name) {
        violations.must(member, NAME_PATTERN);
    }
    Ok(name)
}

/// The `TableName` of a part of a transaction, or of an operation on a table. DynamoDB counts its UTF-16 units.
pub fn of_part<'a>(part: Member<'_, 'a>, violations: &mut Violations) -> Result<&'a str, Error> {
    let member = violations.require(part.get("TableName"));
    let Some(name) = member.json.text()?.map(without_arn) else { return Ok("") };
    if let Some(rule) = outside("length", name.encode_utf16().count(), 3..=255) {
        violations.must(member, &rule);
    }
    if !fits_name_pattern(name) {
        violations.must(member, NAME_PATTERN);
    }
    Ok(name)
}

pub fn required(request: Json<'_>) -> Result<&str, Error> {
    let name = request.get("TableName").text()?;
    name.ok_or_else(|| Error::invalid("The parameter 'TableName' is required but was not present in the request"))
}

/// The `TableName` of an operation on a table itself.
pub fn of_table(request: Json<'_>) -> Result<&str, Error> {
    let name = without_arn(required(request)?);
    // For a name that is not ASCII, DynamoDB lists the violations instead.
    if name.is_ascii() && !(3..=255).contains(&name.len()) {
        return Err(Error::invalid("TableName must be at least 3 characters long and at most 255 characters long"));
    }
    let mut violations = Violations::default();
    of_part(Member::root(request), &mut violations)?;
    violations.check()?;
    Ok(name)
}

/// Looks up the table of an operation on items. Unlike that of `find`, the error doesn't name the table.
pub async fn open(store: &impl Store, name: &str, access: Access) -> Result<Table, Error> {
    let table = store.table(name, access).await?;
    table.ok_or_else(|| Error::new(ErrorName::ResourceNotFound, "Requested resource not found"))
}

/// Looks up the table of an operation on the table itself.
pub async fn find(store: &impl Store, name: &str, access: Access) -> Result<Table, Error> {
    let message = || format!("Requested resource not found: Table: {name} not found");
    store.table(name, access).await?.ok_or_else(|| Error::new(ErrorName::ResourceNotFound, message()))
}

/// A table for each name. A repeated name gives the same table, even if it is replaced meanwhile.
pub async fn open_all(
    store: &impl Store,
    names: impl Iterator<Item = &str>,
    access: Access,
) -> Result<Vec<Table>, Error> {
    let mut tables: Vec<Table> = Vec::new();
    for name in names {
        match tables.iter().find(|table| table.name == name) {
            Some(table) => tables.push(table.clone()),
            None => tables.push(open(store, name, access).await?),
        }
    }
    Ok(tables)
}
