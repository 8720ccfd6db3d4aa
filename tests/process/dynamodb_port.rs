//! The DynamoDB port over plain HTTP. `tests/dynamodb/` has the SDKs, and the comparison with other implementations.

use cartwheel_client::TcpConnect;
use serde_json::{Value, json};

use crate::cluster::directory;
use crate::dev::Dev;
use crate::http::send;
use crate::ports;

async fn call(port: u16, operation: &str, request: Value) -> Value {
    let target = format!("X-Amz-Target: DynamoDB_20120810.{operation}");
    let headers = [target.as_str(), "Content-Type: application/x-amz-json-1.0"];
    let reply =
        send(&TcpConnect, &format!("127.0.0.1:{port}"), "POST /", &headers, request.to_string().as_bytes()).await;
    assert_eq!(reply.status, 200, "{}", String::from_utf8_lossy(&reply.body));
    reply.json()
}

#[tokio::test]
async fn an_item_is_put_at_one_node_and_read_at_another() {
    let (data, port) = (directory(), ports::block(3));
    let _cluster = Dev::start(data.path(), port).await;
    let table = json!({
        "TableName": "orders",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    });
    call(port + 4, "CreateTable", table).await;
    let item = json!({"id": {"S": "o1"}, "total": {"N": "12"}});
    call(port + 4, "PutItem", json!({"TableName": "orders", "Item": item})).await;
    let get = json!({"TableName": "orders", "Key": {"id": {"S": "o1"}}, "ConsistentRead": true});
    assert_eq!(call(port + 14, "GetItem", get).await["Item"], item);
}
