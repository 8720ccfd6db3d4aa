//! A table, and items in plain JSON.

use serde_json::{Value, json};

use crate::memory::MemoryStore;

/// The error is the body of its reply.
pub type Reply = Result<Value, Value>;

/// Has the table `things` with the key `p`, `k`; the global index `global` on `g`; and the local one `local` on `o`.
pub struct Fixture(pub MemoryStore);

pub fn typed(plain: &Value) -> Value {
    match plain {
        Value::Null => json!({"NULL": true}),
        Value::Bool(_) => json!({"BOOL": plain}),
        Value::Number(number) => json!({"N": number.to_string()}),
        Value::String(_) => json!({"S": plain}),
        Value::Array(list) => json!({"L": Value::from_iter(list.iter().map(typed))}),
        Value::Object(map) => json!({"M": Value::from_iter(map.iter().map(|(name, value)| (name, typed(value))))}),
    }
}

pub fn attributes(plain: Value) -> Value {
    typed(&plain)["M"].take()
}

pub fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

/// With the usual key, unless it has another.
pub fn item(plain: Value) -> Value {
    attributes(merged(json!({"p": "p", "k": "k"}), plain))
}

pub fn definitions(names: &[&str]) -> Value {
    names.iter().map(|name| json!({"AttributeName": name, "AttributeType": "S"})).collect()
}

pub fn index(name: &str, key: &[&str]) -> Value {
    let key =
        key.iter().zip(["HASH", "RANGE", "RANGE"]).map(|(name, role)| json!({"AttributeName": name, "KeyType": role}));
    json!({"IndexName": name, "KeySchema": Value::from_iter(key), "Projection": {"ProjectionType": "KEYS_ONLY"}})
}

/// A request for the usual item, with an expression in which `:v` is `value`.
pub fn with_expression(member: &str, text: &str, value: Value) -> Value {
    let values = text.contains(":v").then(|| json!({":v": typed(&value)}));
    json!({"TableName": "things", "Key": item(json!({})), member: text, "ExpressionAttributeValues": values})
}

#[track_caller]
pub fn assert_refused(reply: Reply, words: &str) {
    let error = reply.unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

impl Fixture {
    pub fn new() -> Self {
        let fixture = Self(MemoryStore::default());
        let table = json!({
            "AttributeDefinitions": definitions(&["p", "k", "g", "o"]),
            "KeySchema": index("", &["p", "k"])["KeySchema"],
            "GlobalSecondaryIndexes": [index("global", &["g"])],
            "LocalSecondaryIndexes": [index("local", &["p", "o"])],
            "BillingMode": "PAY_PER_REQUEST",
        });
        fixture.call("CreateTable", table).unwrap();
        fixture
    }

    pub fn with(plain: Value) -> Self {
        let fixture = Self::new();
        fixture.put(plain).unwrap();
        fixture
    }

    /// Adds the usual table and key. An empty reply is null.
    pub fn call(&self, operation: &str, request: Value) -> Reply {
        let request = merged(json!({"TableName": "things", "Key": item(json!({}))}), request);
        match self.0.run(operation, &serde_json::to_vec(&request).unwrap()) {
            Ok(reply) if reply.is_empty() => Ok(Value::Null),
            Ok(reply) => Ok(serde_json::from_slice(&reply).unwrap()),
            Err(error) => Err(serde_json::from_slice(&error.to_json()).unwrap()),
        }
    }

    pub fn put(&self, plain: Value) -> Reply {
        self.call("PutItem", json!({"Item": item(plain)}))
    }

    pub fn get(&self) -> Value {
        self.call("GetItem", json!({})).unwrap()["Item"].take()
    }

    pub fn update(&self, text: &str, value: Value) -> Reply {
        self.call("UpdateItem", with_expression("UpdateExpression", text, value))
    }

    pub fn check(&self, text: &str, value: Value) -> Reply {
        self.call("UpdateItem", with_expression("ConditionExpression", text, value))
    }

    pub fn query(&self, more: Value) -> Reply {
        self.call("Query", merged(with_expression("KeyConditionExpression", "p = :v", json!("p")), more))
    }
}
