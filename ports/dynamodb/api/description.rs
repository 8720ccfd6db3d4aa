//! The `TableDescription` of a table.

use cartwheel_items::key_type_name;
use cartwheel_wire::table::{Index, IndexProjection, KeyAttribute, KeySchema};
use serde_json::{Value, json};

use crate::key_definitions::key_attributes;
use crate::settings::{ON_DEMAND, PROVISIONED, Settings, Throughput, Units, WARM};
use crate::store::{Store, Table, TableSize};
use crate::{stream_names, table_names};

/// What DynamoDB reports for a new on-demand table.
const DEFAULT_WARM: Units = [12_000, 4_000];

pub fn describe(store: &impl Store, table: &Table, size: TableSize) -> Value {
    let schema = &table.schema;
    let settings = Settings::of(schema);
    let arn = table_names::arn(store, table);
    let created = schema.created_ms as f64 / 1000.0;
    let mut description = json!({
        "TableName": table.name,
        "TableArn": arn,
        "TableId": format!("{:08x}-0000-4000-8000-{:012x}", table.id, schema.created_ms),
        "TableStatus": "ACTIVE",
        "CreationDateTime": created,
        "AttributeDefinitions": Value::from_iter(key_attributes(schema).into_iter().map(describe_attribute)),
        "KeySchema": describe_key(&schema.key),
        "ItemCount": size.items,
        "TableSizeBytes": size.bytes,
        "DeletionProtectionEnabled": schema.is_protected,
    });
    add_throughput(&mut description, settings.table);
    if !settings.table.is_provisioned() {
        description["BillingModeSummary"] =
            json!({"BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": created});
    }
    if let Some(class) = &settings.class {
        description["TableClassSummary"] = json!({"TableClass": class});
    }
    // A restore may have brought the table to volumes that are not encrypted.
    if settings.is_encrypted == Some(true) && store.has_encrypted_volume() {
        description["SSEDescription"] = json!({"Status": "ENABLED"});
    }
    if let Some(stream) = &schema.stream {
        description["LatestStreamArn"] = json!(stream_names::arn(store, table, stream));
        description["LatestStreamLabel"] = json!(stream_names::label(stream));
        if stream.is_enabled() {
            let view = stream_names::view_name(stream.view);
            description["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": view});
        }
    }
    for (member, is_global) in [("GlobalSecondaryIndexes", true), ("LocalSecondaryIndexes", false)] {
        let mut indexes = schema.indexes.iter().filter(|index| index.is_global == is_global).peekable();
        if indexes.peek().is_some() {
            description[member] = indexes.map(|index| describe_index(index, &arn, &settings)).collect();
        }
    }
    description
}

fn describe_attribute(attribute: &KeyAttribute) -> Value {
    json!({"AttributeName": attribute.name, "AttributeType": key_type_name(attribute.key_type)})
}

pub fn describe_key(key: &KeySchema) -> Value {
    let roles = key.attributes().zip(["HASH", "RANGE"]);
    roles.map(|(attribute, role)| json!({"AttributeName": attribute.name, "KeyType": role})).collect()
}

/// An index's item count and size are not measured, and always reported as 0.
fn describe_index(index: &Index, table_arn: &str, settings: &Settings) -> Value {
    let projection = match &index.projection {
        IndexProjection::All => json!({"ProjectionType": "ALL"}),
        IndexProjection::KeysOnly => json!({"ProjectionType": "KEYS_ONLY"}),
        IndexProjection::Include(names) => json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": names}),
    };
    let mut description = json!({
        "IndexName": index.name,
        "IndexArn": format!("{table_arn}/index/{}", index.name),
        "KeySchema": describe_key(&index.key),
        "Projection": projection,
        "ItemCount": 0,
        "IndexSizeBytes": 0,
    });
    if index.is_global {
        add_throughput(&mut description, settings.indexes.get(&index.name).copied().unwrap_or_default());
        description["IndexStatus"] = json!(if index.is_backfilling { "CREATING" } else { "ACTIVE" });
    }
    if index.is_backfilling {
        description["Backfilling"] = json!(true);
    }
    description
}

fn add_throughput(description: &mut Value, throughput: Throughput) {
    description["ProvisionedThroughput"] = json!({"NumberOfDecreasesToday": 0});
    description["WarmThroughput"] = json!({"Status": "ACTIVE"});
    let default_warm = if throughput.is_provisioned() { throughput.units } else { DEFAULT_WARM };
    // Side 0 is reads, and side 1 is writes.
    for side in [0, 1] {
        description["ProvisionedThroughput"][PROVISIONED[side]] = json!(throughput.units[side]);
        description["WarmThroughput"][WARM[side]] = json!(throughput.warm[side].max(default_warm[side]));
        if throughput.max[side] > 0 {
            description["OnDemandThroughput"][ON_DEMAND[side]] = json!(throughput.max[side]);
        }
    }
}
