//! `UpdateTable`.

use std::collections::BTreeMap;

use cartwheel_items::Json;
use cartwheel_wire::table::{Index, KeyAttribute, StreamEnd, TableSchema, TableStream};

use crate::constraints::{Member, Violations};
use crate::description::describe;
use crate::error::{Error, ErrorName};
use crate::key_definitions::{
    IndexDefinition, IndexKind, MAX_LIST, check_index_billing, check_index_limits, key_attributes, read_attributes,
};
use crate::reply::reply_with;
use crate::settings::{BillingMode, NO_UNITS_ON_DEMAND, Options, Settings, StreamChange, Throughput};
use crate::store::{Access, Store};
use crate::table_names;

const CHANGES: [&str; 8] = [
    "BillingMode",
    "DeletionProtectionEnabled",
    "OnDemandThroughput",
    "ProvisionedThroughput",
    "SSESpecification",
    "StreamSpecification",
    "TableClass",
    "WarmThroughput",
];

enum IndexChange<'a> {
    Create(IndexDefinition<'a>),
    Update(Throughput),
    Delete,
}

struct TableChange<'a> {
    name: &'a str,
    options: Options<'a>,
    attributes: Vec<KeyAttribute>,
    indexes: BTreeMap<&'a str, IndexChange<'a>>,
}

pub async fn run(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let mut violations = Violations::default();
    let change = TableChange {
        name: table_names::of_table(request)?,
        options: Options::read(store, root, &mut violations)?,
        attributes: read_attributes(root.get("AttributeDefinitions"), &mut violations)?,
        indexes: read_index_changes(root.get("GlobalSecondaryIndexUpdates"), &mut violations)?,
    };
    violations.check()?;
    if change.indexes.is_empty() && !CHANGES.iter().any(|member| request.has(member)) {
        return Err(Error::invalid(
            "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or \
             SSESpecification or ReplicaUpdates is required",
        ));
    }
    let table = table_names::find(store, change.name, Access::Admin).await?;
    let table = store.update_table(&table, |schema| change.apply(schema.clone(), store.now_ms())).await?;
    Ok(reply_with("TableDescription", &describe(store, &table, store.size(&table).await)))
}

fn read_index_changes<'a>(
    list: Member<'_, 'a>,
    violations: &mut Violations,
) -> Result<BTreeMap<&'a str, IndexChange<'a>>, Error> {
    const VERBS: [&str; 3] = ["Create", "Update", "Delete"];
    violations.count(list, 0..=MAX_LIST)?;
    let mut changes = BTreeMap::new();
    for element in list.elements()?.take(MAX_LIST) {
        if !VERBS.iter().any(|verb| element.json.has(verb)) {
            return Err(Error::parameter(
                "One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, \
                 GlobalSecondaryIndexUpdate.Delete must not be null",
            ));
        }
        for verb in VERBS.into_iter().filter(|verb| element.json.has(verb)) {
            let action = element.get(verb);
            let name = action.json.object()?.get("IndexName").text_or_empty()?;
            if verb != "Create" {
                let member = violations.require(action.get("IndexName"));
                violations.name(member)?;
            }
            let change = match verb {
                "Create" => IndexChange::Create(IndexDefinition::read(action, IndexKind::Global, violations)?),
                "Update" => IndexChange::Update(Throughput::read(action, violations)?),
                _ => IndexChange::Delete,
            };
            if changes.insert(name, change).is_some() {
                violations.check()?;
                return Err(Error::parameter(format!(
                    "Only one global secondary index update per index is allowed simultaneously. Index: {name}"
                )));
            }
        }
    }
    Ok(changes)
}

impl TableChange<'_> {
    fn apply(&self, mut schema: TableSchema, now_ms: u64) -> Result<TableSchema, Error> {
        let mut settings = Settings::of(&schema);
        self.change_billing(&mut settings)?;
        for (name, change) in &self.indexes {
            let throughput = settings.indexes.entry(name.to_string()).or_default();
            match change {
                IndexChange::Create(definition) => {
                    schema.indexes.push(self.new_index(definition, &schema)?);
                    throughput.merge(definition.throughput);
                    check_index_billing(name, *throughput, settings.table)?;
                }
                _ if !schema.global_indexes().any(|index| index.name == *name) => {
                    let message = format!("Requested resource not found: Index {name} for table {}", self.name);
                    return Err(Error::new(ErrorName::ResourceNotFound, message));
                }
                IndexChange::Update(change) => {
                    throughput.merge(*change);
                    check_index_billing(name, *throughput, settings.table)?;
                }
                IndexChange::Delete => {
                    schema.indexes.retain(|index| index.name != *name);
                    *throughput = Throughput::default();
                }
            }
        }
        check_index_limits(&schema)?;
        if let Some(class) = self.options.class {
            settings.class = Some(class.to_owned());
        }
        if let Some(is_enabled) = self.options.is_encrypted {
            settings.is_encrypted = is_enabled.then_some(true);
        }
        schema.is_protected = self.options.is_protected.unwrap_or(schema.is_protected);
        schema.settings = settings.encode();
        schema.stream = self.next_stream(schema.stream, now_ms)?;
        Ok(schema)
    }

    /// The store sets the segment at which the stream begins or ends.
    fn next_stream(&self, latest: Option<TableStream>, now_ms: u64) -> Result<Option<TableStream>, Error> {
        match (self.options.stream, latest.filter(TableStream::is_enabled)) {
            (StreamChange::Enable(_), Some(_)) => {
                Err(Error::invalid(format!("Table already has an enabled stream: TableName: {}", self.name)))
            }
            (StreamChange::Enable(view), None) => Ok(Some(TableStream::new(view, now_ms, latest))),
            (StreamChange::Disable, Some(stream)) => {
                Ok(Some(TableStream { end: Some(StreamEnd { time_ms: now_ms, segment: 0 }), ..stream }))
            }
            _ => Ok(latest),
        }
    }

    fn new_index(&self, definition: &IndexDefinition, schema: &TableSchema) -> Result<Index, Error> {
        if schema.index(definition.name).is_some() {
            return Err(Error::parameter(format!("Index already exists: {}", definition.name)));
        }
        let index = definition.resolve(&self.attributes, &schema.key)?;
        for old in key_attributes(schema) {
            if index.key.attributes().any(|new| new.name == old.name && new.key_type != old.key_type) {
                return Err(Error::parameter(format!(
                    "Attributes cannot be redefined. Please check that your attribute has the same type as previously \
                     defined. Attribute: {}",
                    old.name
                )));
            }
        }
        Ok(Index { is_backfilling: true, ..index })
    }

    fn change_billing(&self, settings: &mut Settings) -> Result<(), Error> {
        let Options { mode, throughput, .. } = self.options;
        let is_provisioned = mode.map_or(settings.table.is_provisioned(), |mode| mode == BillingMode::Provisioned);
        if !is_provisioned && throughput.is_provisioned() {
            return Err(Error::parameter(NO_UNITS_ON_DEMAND));
        }
        if mode == Some(BillingMode::Provisioned) && !throughput.is_provisioned() {
            return Err(Error::parameter("ProvisionedThroughput must be specified when BillingMode is PROVISIONED"));
        }
        if is_provisioned && let Some(member) = throughput.maximum() {
            return Err(Error::parameter(format!(
                "{member} for OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED"
            )));
        }
        if throughput.is_provisioned() && throughput.units == settings.table.units {
            let [reads, writes] = throughput.units;
            return Err(Error::invalid(format!(
                "The provisioned throughput for the table will not change. The requested value equals the current \
                 value. Current ReadCapacityUnits provisioned for the table: {reads}. Requested ReadCapacityUnits: \
                 {reads}. Current WriteCapacityUnits provisioned for the table: {writes}. Requested \
                 WriteCapacityUnits: {writes}. Refer to the Amazon DynamoDB Developer Guide for current limits and \
                 how to request higher limits."
            )));
        }
        settings.table.merge(throughput);
        for throughput in settings.indexes.values_mut().chain([&mut settings.table]) {
            if is_provisioned {
                throughput.max = [0; 2];
            } else {
                throughput.units = [0; 2];
            }
        }
        Ok(())
    }
}
