//! The operations of the API, by name.

use cartwheel_items::{Document, Invalid, echo};

use crate::error::{Error, ErrorName};
use crate::expressions::Verb;
use crate::store::Store;
use crate::{backups, batches, create_table, page, single_items, streams, tables, tags, transactions, update_table};

#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub name: &'static str,
    pub is_supported: bool,
}

const fn supported(name: &'static str) -> Operation {
    Operation { name, is_supported: true }
}

const fn refused(name: &'static str) -> Operation {
    Operation { name, is_supported: false }
}

/// Those of DynamoDB and of DynamoDB Streams, in byte order.
pub const OPERATIONS: &[Operation] = &[
    refused("BatchExecuteStatement"),
    supported("BatchGetItem"),
    supported("BatchWriteItem"),
    refused("CancelBulkOperation"),
    refused("CreateBackup"),
    refused("CreateGlobalTable"),
    supported("CreateTable"),
    refused("DeleteBackup"),
    supported("DeleteItem"),
    refused("DeleteResourcePolicy"),
    supported("DeleteTable"),
    refused("DescribeBackup"),
    refused("DescribeBulkOperation"),
    supported("DescribeContinuousBackups"),
    refused("DescribeContributorInsights"),
    refused("DescribeEndpoints"),
    refused("DescribeExport"),
    refused("DescribeGlobalTable"),
    refused("DescribeGlobalTableSettings"),
    refused("DescribeImport"),
    supported("DescribeKinesisStreamingDestination"),
    supported("DescribeLimits"),
    supported("DescribeStream"),
    supported("DescribeTable"),
    refused("DescribeTableReplicaAutoScaling"),
    supported("DescribeTimeToLive"),
    refused("DisableKinesisStreamingDestination"),
    refused("EnableKinesisStreamingDestination"),
    refused("ExecuteStatement"),
    refused("ExecuteTransaction"),
    refused("ExportTableToPointInTime"),
    supported("GetItem"),
    supported("GetRecords"),
    refused("GetResourcePolicy"),
    supported("GetShardIterator"),
    refused("ImportTable"),
    refused("ListBackups"),
    refused("ListBulkOperations"),
    refused("ListContributorInsights"),
    refused("ListExports"),
    refused("ListGlobalTables"),
    refused("ListImports"),
    supported("ListStreams"),
    supported("ListTables"),
    supported("ListTagsOfResource"),
    supported("PutItem"),
    refused("PutResourcePolicy"),
    supported("Query"),
    refused("RestoreTableFromBackup"),
    refused("RestoreTableToPointInTime"),
    supported("Scan"),
    refused("SearchVectors"),
    refused("StartBulkPutItems"),
    supported("TagResource"),
    supported("TransactGetItems"),
    supported("TransactWriteItems"),
    supported("UntagResource"),
    supported("UpdateContinuousBackups"),
    refused("UpdateContributorInsights"),
    refused("UpdateGlobalTable"),
    refused("UpdateGlobalTableSettings"),
    supported("UpdateItem"),
    refused("UpdateKinesisStreamingDestination"),
    supported("UpdateTable"),
    refused("UpdateTableReplicaAutoScaling"),
    supported("UpdateTimeToLive"),
];

/// Answers the JSON `body` of a request with that of its reply. `operation` is a bare name, such as `PutItem`.
///
/// The parsed body takes at most 64 times its size, and never over [`cartwheel_items::MAX_PARSED_BYTES`] beside two
/// copies of its text.
pub async fn run(store: &impl Store, operation: &str, body: &[u8]) -> Result<Vec<u8>, Error> {
    let document = Document::parse(body)?;
    // The text is copied into items, and these into encoded writes.
    store.reserve(document.parsed_bytes() + 2 * body.len())?;
    let request = document.root().object()?;
    if request.is_null() {
        return Err(Invalid::malformed("The request can not be null").into());
    }
    match operation {
        "GetItem" => single_items::get(store, request).await,
        "PutItem" => single_items::write(store, Verb::Put, request).await,
        "UpdateItem" => single_items::write(store, Verb::Update, request).await,
        "DeleteItem" => single_items::write(store, Verb::Delete, request).await,
        // Boxed, so that the requests above have small futures.
        "Query" => Box::pin(page::query(store, request)).await,
        "Scan" => Box::pin(page::scan(store, request)).await,
        "BatchGetItem" => Box::pin(batches::get(store, request)).await,
        "BatchWriteItem" => Box::pin(batches::write(store, request)).await,
        "TransactGetItems" => Box::pin(transactions::get(store, request)).await,
        "TransactWriteItems" => Box::pin(transactions::write(store, request)).await,
        "CreateTable" => Box::pin(create_table::run(store, request)).await,
        "UpdateTable" => Box::pin(update_table::run(store, request)).await,
        "DescribeTable" => Box::pin(tables::describe(store, request)).await,
        "DeleteTable" => Box::pin(tables::delete(store, request)).await,
        "ListTables" => Box::pin(tables::list(store, request)).await,
        "DescribeTimeToLive" => Box::pin(tables::describe_ttl(store, request)).await,
        "UpdateTimeToLive" => Box::pin(tables::update_ttl(store, request)).await,
        "DescribeContinuousBackups" => Box::pin(backups::describe(store, request)).await,
        "UpdateContinuousBackups" => Box::pin(backups::update(store, request)).await,
        "RestoreTableToPointInTime" => Err(backups::refuse_restore(request)),
        "ListStreams" => Box::pin(streams::list(store, request)).await,
        "DescribeStream" => Box::pin(streams::describe(store, request)).await,
        "GetShardIterator" => Box::pin(streams::get_iterator(store, request)).await,
        "GetRecords" => Box::pin(streams::get_records(store, request)).await,
        "DescribeKinesisStreamingDestination" => Box::pin(tables::describe_kinesis(store, request)).await,
        "TagResource" => Box::pin(tags::add(store, request)).await,
        "UntagResource" => Box::pin(tags::remove(store, request)).await,
        "ListTagsOfResource" => Box::pin(tags::list(store, request)).await,
        "DescribeLimits" => Ok(tables::describe_limits()),
        _ if OPERATIONS.iter().any(|known| known.name == operation) => Err(Error::new(
            ErrorName::UnknownOperation,
            format!("Cartwheel does not support the operation {operation}"),
        )),
        _ => Err(Error::new(ErrorName::UnknownOperation, format!("Unknown operation: {}", echo(operation)))),
    }
}
