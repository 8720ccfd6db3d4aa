//! DynamoDB tables, the writes of their items, and access keys.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    AccessKey, BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, ExportedMetadata, ExportedUser,
    LaggingIndexes, MetadataExport, Operation, Password, Put, RequestError, Status, StatusDescription, UserChange,
    UserDescription, UserEdit, UserList,
};
use cartwheel::ring::layout::{LayoutState, Phase};
use cartwheel::ring::messages::LayoutPull;
use cartwheel::table::{
    Index, IndexProjection, KeyAttribute, KeySchema, KeyType, StreamEnd, StreamView, TableSchema, TableStream,
    TimeToLive,
};

use super::data::put;
use super::layout::epoch;
use super::status::status;
use super::{Example, reply, request};

const ACCESS_KEY: &str = "CWAK0011223344556677";

pub fn examples() -> Vec<Example> {
    [tables(), access_keys(), stored(), streams()].into_iter().flatten().collect()
}

pub fn errors() -> Vec<(&'static str, RequestError)> {
    let cause = "the bucket is no table".to_owned();
    vec![("NotAnItem", RequestError::NotAnItem { name: "carts".to_owned(), cause })]
}

fn tables() -> Vec<Example> {
    let Bucket { name, id, .. } = table();
    let change = BucketEdit::Schema(Arc::new(TableSchema { revision: 2, ttl: None, ..schema() }));
    let indexes = Bucket { id: BucketId(0xB000_0008), ..Bucket::of_indexes(&table()) };
    let buckets = [table(), indexes, Bucket { id: BucketId(9), ..Bucket::of_all_tables() }];
    let operation = Operation::WriteItem { write: "an encoded write".into(), is_retry: true };
    let lagging_indexes = vec![LaggingIndexes {
        table: "orders".to_owned(),
        indexes: vec!["by-state".to_owned()],
        lag_ms: 31_000,
        is_backfilling: true,
        error: Some("the disk is full".to_owned()),
    }];
    vec![
        request("a table", BucketCreate { bucket: table(), request: 4713 }),
        request("the next schema of a table", BucketChange { name, id: Some(id), change, force: false, request: 4711 }),
        reply::<BucketList>("the buckets of a table", buckets.map(|bucket| BucketDescription { bucket }).to_vec()),
        request("the write of an item of a table", Put { operation, ..put() }),
        reply::<Status>("with a lagging index", StatusDescription { lagging_indexes, ..status() }),
    ]
}

fn streams() -> Vec<Example> {
    let change = |label, view, end| {
        let Bucket { name, id, .. } = table();
        let stream = Some(TableStream { view, created_ms: 1_700_000_001_000, first_segment: 12, end });
        let schema = TableSchema { revision: 2, indexes: Vec::new(), stream, is_history_for_stream: true, ..schema() };
        request(
            label,
            BucketChange {
                name,
                id: Some(id),
                change: BucketEdit::Schema(Arc::new(schema)),
                force: false,
                request: 4711,
            },
        )
    };
    let end = StreamEnd { time_ms: 1_700_000_002_000, segment: 40 };
    vec![
        change("a stream of keys", StreamView::KeysOnly, None),
        change("a stream of new images", StreamView::NewImage, None),
        change("a stream of old images", StreamView::OldImage, None),
        change("a disabled stream of both images", StreamView::NewAndOldImages, Some(end)),
    ]
}

fn access_keys() -> Vec<Example> {
    let change = |label, change| request(label, UserChange { name: "shop".to_owned(), change, request: 4711 });
    let described = |secret| UserDescription {
        name: "shop".to_owned(),
        has_password: false,
        has_old_password: false,
        grants: Vec::new(),
        access_keys: vec![AccessKey { id: ACCESS_KEY.to_owned(), secret }],
    };
    vec![
        change("a new access key", UserEdit::AddAccessKey { id: ACCESS_KEY.to_owned() }),
        reply::<UserChange>("the secret of a new access key", vec![described(Some(Password("a secret".to_owned())))]),
        change("the deletion of an access key", UserEdit::DeleteAccessKey { id: ACCESS_KEY.to_owned() }),
        reply::<UserList>("with an access key", vec![described(None)]),
    ]
}

/// The metadata as nodes and backups keep it.
fn stored() -> Vec<Example> {
    let access_keys = vec![ACCESS_KEY.to_owned()];
    let users = vec![ExportedUser { name: "shop".to_owned(), password: None, grants: Vec::new(), access_keys }];
    let mut epoch = epoch();
    epoch.metadata.version = 2;
    epoch.metadata.buckets.push(table());
    epoch.metadata.users.import(&users, 2).expect("a valid user");
    let exported =
        ExportedMetadata { revision: 2, buckets: vec![table()], users, restoring: None, deleted: Vec::new() };
    vec![
        reply::<LayoutPull>("a table and an access key", LayoutState { epoch, phase: Phase::Stable, former: None }),
        reply::<MetadataExport>("a table and an access key", exported),
    ]
}

fn table() -> Bucket {
    Bucket { id: BucketId(0xB000_0007), ..Bucket::of_table("orders".to_owned(), schema()) }
}

pub fn schema() -> TableSchema {
    let attribute = |name: &str, key_type| KeyAttribute { name: name.to_owned(), key_type };
    let of_customer = |sort| KeySchema { partition: attribute("customer", KeyType::String), sort: Some(sort) };
    let global = |name: &str, key_type, projection, number| Index {
        name: format!("by-{name}"),
        key: KeySchema { partition: attribute(name, key_type), sort: None },
        projection,
        is_global: true,
        number,
        is_backfilling: false,
    };
    let key = of_customer(attribute("total", KeyType::Number));
    let included = IndexProjection::Include(vec!["total".to_owned()]);
    TableSchema {
        key: of_customer(attribute("number", KeyType::Number)),
        indexes: vec![
            Index { key, is_global: false, ..global("total", KeyType::Number, IndexProjection::All, 1) },
            global("token", KeyType::Binary, IndexProjection::KeysOnly, 2),
            Index { is_backfilling: true, ..global("state", KeyType::String, included, 35) },
        ],
        ttl: Some(TimeToLive { attribute: "expires".to_owned(), is_backfilling: false }),
        created_ms: 1_700_000_000_000,
        revision: 1,
        is_protected: true,
        ttl_delay_ms: 0,
        stream: None,
        is_history_for_stream: false,
        former_streams: Vec::new(),
        settings: "{}".to_owned(),
    }
}

#[test]
fn every_key_type_and_projection_has_an_example() {
    use super::variants::assert_all_shown;
    let indexes = schema().indexes;
    let attributes = indexes.iter().flat_map(|index| index.key.attributes());
    assert_all_shown(&Vec::from_iter(attributes.map(|attribute| attribute.key_type)));
    assert_all_shown(&Vec::from_iter(indexes.into_iter().map(|index| index.projection)));
}
