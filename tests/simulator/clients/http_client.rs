//! The operations that need no context, over HTTP. A request has one attempt, and a connection of its own.

use std::io;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cartwheel_client::{Attempt, AttemptError, Context, Error, ErrorKind, RequestError, Written};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::cluster::Cluster;
use super::typed_client::{Done, Plain};
use crate::cluster::name;
use crate::history::TypedWrite;

pub(crate) const HTTP_PORT: u16 = 80;

/// `ttl` is the parameter of that name. The result is `None` if the key had no value whose expiry could change.
pub(super) async fn send(
    cluster: &Cluster,
    node: u64,
    (write, plain): (&TypedWrite, &Plain),
    ttl: Option<String>,
    timeout: Duration,
) -> Result<Option<Done>, Error> {
    let is_batch = cluster.dice().one_in(2);
    let request = request_of((write, plain), ttl, is_batch);
    let mut is_sent = false;
    let exchange = async {
        let mut wire = cluster.wires.connect(&cluster.host, &format!("{}:{HTTP_PORT}", name(node))).await?;
        is_sent = true;
        wire.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        wire.read_to_string(&mut response).await?;
        io::Result::Ok(response)
    };
    let response = tokio::time::timeout(timeout, exchange).await.ok().and_then(Result::ok).unwrap_or_default();
    let Some((head, body)) = response.split_once("\r\n\r\n") else {
        return Err(failure("no response".to_owned(), is_sent));
    };
    let mut body: Value = serde_json::from_str(body).unwrap_or_default();
    if let Some(item) = body.pointer("/items/0") {
        body = item.get("error").unwrap_or(item).clone();
    }
    if !head.starts_with("HTTP/1.1 20") {
        if body["title"] == "BadRequest" {
            cluster.fail(format!("{request} got {response}"));
        }
        return Err(failure(body.to_string(), body.is_null() || body["kind"] == "OutcomeUnknown"));
    }
    cluster.happened(if is_batch { "a batch over HTTP" } else { "a write over HTTP" });
    let field = |name: &str| {
        let header = format!("cartwheel-{name}: ");
        body[name].as_str().or_else(|| head.lines().find_map(|line| line.strip_prefix(&header)))
    };
    let context = field("context").and_then(|text| BASE64_STANDARD.decode(text).ok());
    let version = field("version").and_then(|text| text.parse().ok());
    let found = body["found"].as_u64().unwrap_or(0) as usize;
    let written = Written {
        context: Context::from_bytes(context.unwrap_or_default()),
        explain: None,
        found,
        in_doubt: true,
        version,
    };
    Ok((found > 0 || *plain != Plain::Expire).then_some((written, body["total"].as_i64())))
}

fn request_of((write, plain): (&TypedWrite, &Plain), ttl: Option<String>, is_batch: bool) -> String {
    let (method, query, body) = match plain {
        Plain::Replace(value) => ("PUT", "replace=true&", value.clone()),
        Plain::Delete => ("DELETE", "", String::new()),
        Plain::Expire => ("POST", "", json!({ "expire": ttl }).to_string()),
        Plain::Add(elements) => ("POST", "", json!({ "add": elements }).to_string()),
        Plain::Remove(elements) => ("POST", "", json!({ "remove": elements }).to_string()),
        Plain::Increment(delta) => ("POST", "", json!({ "increment": delta }).to_string()),
        Plain::UpdateMap { removed, values, increments } => {
            let (values, increments) = (Value::from_iter(values.clone()), Value::from_iter(increments.clone()));
            let mut body = serde_json::Map::new();
            for (name, part) in [("remove", json!(removed)), ("set", values), ("increment", increments)] {
                if part != json!([]) && part != json!({}) {
                    body.insert(name.to_owned(), part);
                }
            }
            ("POST", "", Value::Object(body).to_string())
        }
    };
    let ttl = ttl.map(|ttl| format!("&ttl={ttl}")).unwrap_or_default();
    let (method, path, body) = if is_batch {
        ("POST", "writes?".to_owned(), batch_of(&write.key.key, plain, &body))
    } else {
        (method, format!("keys/{}?{query}", write.key.key), body)
    };
    format!(
        "{method} /v1/buckets/{}/{path}strict={}{ttl} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        write.key.bucket,
        write.is_strict,
        body.len(),
    )
}

/// A batch whose only item is the write that has this body by itself.
fn batch_of(key: &str, plain: &Plain, body: &str) -> String {
    let item = match plain {
        Plain::Replace(value) => {
            json!({ "key": key, "put": value, "content_type": "application/json", "replace": true })
        }
        Plain::Delete => json!({ "key": key, "delete": true }),
        _ => json!({ "key": key, "update": serde_json::from_str::<Value>(body).unwrap_or_default() }),
    };
    json!({ "items": [item] }).to_string()
}

/// Whether `/health/ready` answers 200.
pub(super) async fn is_ready(cluster: &Cluster, node: u64) -> bool {
    let probe = async {
        let mut wire = cluster.wires.connect(&cluster.host, &format!("{}:{HTTP_PORT}", name(node))).await?;
        wire.write_all(b"GET /health/ready HTTP/1.1\r\nConnection: close\r\n\r\n").await?;
        let mut response = String::new();
        wire.read_to_string(&mut response).await?;
        io::Result::Ok(response.starts_with("HTTP/1.1 200"))
    };
    matches!(tokio::time::timeout(Duration::from_secs(5), probe).await, Ok(Ok(true)))
}

fn failure(message: String, in_doubt: bool) -> Error {
    let attempt = Attempt { endpoint: "HTTP".into(), cause: AttemptError::NoReply, duration: Duration::ZERO, in_doubt };
    Error::Refused { refusal: RequestError::Other { kind: ErrorKind::Retry, message }, attempts: vec![attempt] }
}
