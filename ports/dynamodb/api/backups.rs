//! Continuous backups: a table's point-in-time recovery is a history that the table keeps for its own sake.

use cartwheel_items::Json;
use cartwheel_wire::table::TableSchema;
use serde_json::json;

use crate::constraints::{Member, Violations, is_valid_name};
use crate::error::{Error, ErrorName};
use crate::reply::reply_with;
use crate::store::{Access, Store, Table};
use crate::table_names;

const DAY_MS: u64 = 24 * 3600 * 1000;

/// DynamoDB's longest recovery period, and its default.
const DAYS_MAX: u64 = 35;

async fn find(store: &impl Store, name: &str, access: Access) -> Result<Table, Error> {
    let table = store.table(name, access).await?;
    table.ok_or_else(|| Error::new(ErrorName::TableNotFound, format!("Table not found: {name}")))
}

pub async fn describe(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    description(store, table_names::of_table(request)?).await
}

async fn description(store: &impl Store, name: &str) -> Result<Vec<u8>, Error> {
    let table = find(store, name, Access::Read).await?;
    let mut recovery = json!({"PointInTimeRecoveryStatus": "DISABLED"});
    if table.history_ms > 0 && !table.schema.is_history_for_stream {
        let days = table.history_ms.div_ceil(DAY_MS);
        recovery = json!({"PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days});
        // A history that lags has no times, but tools such as Terraform still need its settings.
        if let Ok(closed) = store.close_history(&table).await
            && let Some((earliest_ms, latest_ms)) = closed.restorable_ms
        {
            recovery["EarliestRestorableDateTime"] = json!(earliest_ms as f64 / 1000.0);
            recovery["LatestRestorableDateTime"] = json!(latest_ms as f64 / 1000.0);
        }
    }
    let description = json!({"ContinuousBackupsStatus": "ENABLED", "PointInTimeRecoveryDescription": recovery});
    Ok(reply_with("ContinuousBackupsDescription", &description))
}

pub async fn update(store: &impl Store, request: Json<'_>) -> Result<Vec<u8>, Error> {
    let root = Member::root(request);
    let name = table_names::of_table(request)?;
    let mut violations = Violations::default();
    let specification = violations.require(root.get("PointInTimeRecoverySpecification"));
    specification.json.object()?;
    violations.check()?;
    let enables = violations.require(specification.get("PointInTimeRecoveryEnabled")).json.flag()? == Some(true);
    let days = violations.integer(specification.get("RecoveryPeriodInDays"), 1..=DAYS_MAX as i64)?;
    violations.check()?;
    // The decisions below depend on the newest retention.
    find(store, name, Access::Admin).await?;
    store.refresh_tables().await?;
    let table = find(store, name, Access::Admin).await?;
    if enables {
        // The default must not cut a longer history that an operator has set.
        let history_ms = days.map_or(table.history_ms.max(DAYS_MAX * DAY_MS), |days| days as u64 * DAY_MS);
        store.keep_history(&table, history_ms).await?;
    } else if table.history_ms > 0 {
        store.update_table(&table, |schema| Ok(TableSchema { is_history_for_stream: true, ..schema.clone() })).await?;
    }
    description(store, name).await
}

/// The error of `RestoreTableToPointInTime`, with the command that does its work.
pub fn refuse_restore(request: Json<'_>) -> Error {
    let name_of = |member| {
        let name = request.get(member).text().ok().flatten();
        name.map(table_names::without_arn).filter(|name| is_valid_name(name))
    };
    let source = name_of("SourceTableName").or(name_of("SourceTableArn")).unwrap_or("TABLE");
    let target = name_of("TargetTableName").unwrap_or("NEW");
    let message = format!(
        "Cartwheel does not support the operation RestoreTableToPointInTime: run `cartwheel restore --bucket {source} \
         --at TIME --as {target}`"
    );
    Error::new(ErrorName::UnknownOperation, message)
}
