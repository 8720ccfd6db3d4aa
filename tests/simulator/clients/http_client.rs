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
    let (method, query, body) = match plain {
        Plain::Replace(value) => ("PUT", "&replace=true", value.clone()),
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
    let request = format!(
        "{method} /v1/buckets/{}/keys/{}?strict={}{query}{ttl} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        write.key.bucket,
        write.key.key,
        write.is_strict,
        body.len(),
    );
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
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    if !head.starts_with("HTTP/1.1 20") {
        if body["title"] == "BadRequest" {
            cluster.fail(format!("{request} got {response}"));
        }
        return Err(failure(body.to_string(), body.is_null() || body["kind"] == "OutcomeUnknown"));
    }
    cluster.happened("a write over HTTP");
    let context = head.lines().find_map(|line| BASE64_STANDARD.decode(line.strip_prefix("cartwheel-context: ")?).ok());
    let version = head.lines().find_map(|line| line.strip_prefix("cartwheel-version: ")?.parse().ok());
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
