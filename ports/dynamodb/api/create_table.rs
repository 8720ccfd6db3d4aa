//! `CreateTable`.

use cartwheel_items::Json;
use cartwheel_wire::table::{KeyAttribute, TableSchema, TableStream};

use crate::constraints::{Member, Violations};
use crate::description::describe;
use crate::error::{Error, ErrorName};
use crate::key_definitions::{
    IndexDefinition, IndexKind, KeyDefinition, MAX_LIST, check_index_billing, check_index_limits, key_attributes,
    read_attributes, show_names,
};
use crate::reply::reply_with;
use crate::settings::{BillingMode, NO_UNITS_ON_DEMAND, Options, Settings, StreamChange};
use crate::store::{Store, TableSize};
use crate::{table_names, tags};

pub async fn run(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    // A missing name has its own message.
    table_names::required(request)?;
    let name = table_names::of_part(root, &mut violations)?;
    violations.check()?;
    let schema = read_schema(store, root)?;
    let tags = tags::read(request)?;
    if schema.stream.is_none() && request.get("StreamSpecification").has("StreamViewType") {
        return Err(Error::parameter(
            "Table is being created with a stream disabled, UpdateViewType should not be specified",
        ));
    }
    let Some(table) = store.create_table(name, schema).await? else {
        return Err(Error::new(ErrorName::ResourceInUse, format!("Table already exists: {name}")));
    };
    if !tags.is_empty()
        && let Err(error) = tags::attach(store, &table, &tags).await
    {
        // Any other error would say that no table was created. An SDK retries this one, and so adds the tags.
        let message = format!("The table {name} was created, but may lack its tags: {}", error.message);
        return Err(Error::new(ErrorName::InternalServerError, message));
    }
    Ok(reply_with("TableDescription", &describe(store, &table, TableSize::default())))
}

fn read_schema(store: &impl Store, root: Member) -> Result<TableSchema, Error> {
    let mut violations = Violations::default();
    let options = Options::read(store, root, &mut violations)?;
    let key = KeyDefinition::read(root, 2, &mut violations)?;
    let attributes = read_attributes(violations.require(root.get("AttributeDefinitions")), &mut violations)?;
    let globals = read_indexes(root, "GlobalSecondaryIndexes", IndexKind::Global, &mut violations)?;
    let locals = read_indexes(root, "LocalSecondaryIndexes", IndexKind::Local, &mut violations)?;
    violations.check()?;

    let mut schema = TableSchema {
        key: key.resolve(&attributes)?,
        indexes: Vec::new(),
        ttl: None,
        created_ms: store.now_ms(),
        revision: 0,
        is_protected: options.is_protected == Some(true),
        ttl_delay_ms: 0,
        settings: String::new(),
        stream: None,
        is_history_for_stream: false,
        former_streams: Vec::new(),
    };
    if let StreamChange::Enable(view) = options.stream {
        schema.stream = Some(TableStream::new(view, schema.created_ms, None));
    }
    for definition in locals.iter().chain(&globals) {
        let index = definition.resolve(&attributes, &schema.key)?;
        if schema.index(&index.name).is_some() {
            return Err(Error::parameter(format!("Duplicate index name: {}", index.name)));
        }
        schema.indexes.push(index);
    }
    check_index_limits(&schema)?;
    check_all_used(&attributes, &schema)?;
    schema.settings = settings(&options, &globals)?.encode();
    Ok(schema)
}

fn read_indexes<'a>(
    root: Member<'_, 'a>,
    member: &'static str,
    kind: IndexKind,
    violations: &mut Violations,
) -> Result<Vec<IndexDefinition<'a>>, Error> {
    let mut indexes = Vec::new();
    for index in root.get(member).elements()?.take(MAX_LIST) {
        indexes.push(IndexDefinition::read(index, kind, violations)?);
    }
    if indexes.is_empty() && root.json.has(member) {
        return Err(Error::parameter(format!("List of {member} is empty")));
    }
    Ok(indexes)
}

fn check_all_used(attributes: &[KeyAttribute], schema: &TableSchema) -> Result<(), Error> {
    let used = key_attributes(schema);
    if used.len() == attributes.len() {
        Ok(())
    } else if schema.indexes.is_empty() {
        Err(Error::parameter(
            "Number of attributes in KeySchema does not exactly match number of attributes defined in \
             AttributeDefinitions",
        ))
    } else {
        let both = format!("AttributeDefinitions: {}, keys used: {}", show_names(attributes), show_names(used));
        Err(Error::parameter(format!("Some AttributeDefinitions are not used. {both}")))
    }
}

fn settings(options: &Options, globals: &[IndexDefinition]) -> Result<Settings, Error> {
    if options.mode == Some(BillingMode::OnDemand) {
        if options.throughput.is_provisioned() {
            return Err(Error::parameter(NO_UNITS_ON_DEMAND));
        }
    } else if !options.throughput.is_provisioned() {
        return Err(Error::parameter(
            "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED",
        ));
    } else if let Some(member) = options.throughput.maximum() {
        return Err(Error::parameter(format!(
            "{member} for OnDemandThroughput cannot be specified when table BillingMode is PROVISIONED."
        )));
    }
    let mut settings = Settings { class: options.class.map(str::to_owned), ..Settings::default() };
    settings.is_encrypted = options.is_encrypted.filter(|is_enabled| *is_enabled);
    settings.table.merge(options.throughput);
    for index in globals {
        check_index_billing(index.name, index.throughput, settings.table)?;
        settings.indexes.entry(index.name.to_owned()).or_default().merge(index.throughput);
    }
    Ok(settings)
}
