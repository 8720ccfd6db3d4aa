//! The HTTP requests and responses of the DynamoDB API.

use bytes::Bytes;
use cartwheel::config::Config;
use cartwheel_actors::runtime::{Runtime, SharedStats};
use cartwheel_actors::{Caller, Gateway};
use cartwheel_dynamodb_api::{Error, ErrorName, OPERATIONS, run};
use cartwheel_http::body::{self, Response};
use cartwheel_http::{HttpServer, ListenError, Peer, Service};
use futures::future::LocalBoxFuture;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};

use crate::authentication::authenticate;
use crate::invocation::{Invocation, RefusedAttempts};
use crate::moved_entries::MovedEntries;
use crate::session::Session;
use crate::signature::Signature;
use crate::store::ClusterStore;

const JSON: &str = "application/x-amz-json-1.0";

/// An error in the format of STS and IAM, which Terraform asks for the account of its access key.
const NO_ACCOUNTS: &str = "<ErrorResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><Error><Type>Sender</Type>\
    <Code>InvalidAction</Code><Message>This is the DynamoDB API of Cartwheel, which has no STS and no IAM. In \
    Terraform's AWS provider, set skip_credentials_validation = true and skip_requesting_account_id = true.</Message>\
    </Error></ErrorResponse>";

/// The port may have this many key requests in flight for each shard, over all connections. Further requests wait.
const REQUESTS_PER_SHARD: usize = 1024;

/// Listens on `listen.dynamodb`; `None` if the port is off. `moved` is from [`start_indexer`](crate::start_indexer).
pub async fn start_port(
    config: &Config,
    runtime: &Runtime,
    gateway: &Gateway,
    moved: MovedEntries,
) -> Result<Option<HttpServer>, ListenError> {
    let credits = REQUESTS_PER_SHARD * usize::from(gateway.shards());
    let port = Port {
        gateway: gateway.with_credits(credits),
        moved,
        refused: SharedStats::default(),
        has_encrypted_volume: config.storage.encrypted_volume,
    };
    HttpServer::start_dynamodb(config, runtime, gateway, Box::new(port)).await
}

struct Port {
    gateway: Gateway,
    moved: MovedEntries,
    refused: SharedStats<RefusedAttempts>,
    has_encrypted_volume: bool,
}

impl Service for Port {
    fn respond<'a>(&'a self, peer: &'a Peer, head: Parts, body: &'a mut Incoming) -> LocalBoxFuture<'a, Response> {
        Box::pin(async move {
            if asks_for_an_account(&head) {
                return body::response(StatusCode::BAD_REQUEST, "text/xml", NO_ACCOUNTS);
            }
            // Signatures are verified only for `POST /` without a query, so no other request may reach an operation.
            if head.method != Method::POST || head.uri.path() != "/" || head.uri.query().is_some() {
                return self.probe(&head);
            }
            let (caller, reply) = match authenticate(&self.gateway, peer, &head, body).await {
                Ok((caller, body)) => (Some(caller.clone()), self.call(peer, caller, &head, &body).await),
                Err(error) => (None, Err(error)),
            };
            self.count(operation_of(&head), reply.as_ref().err());
            self.response(caller, reply)
        })
    }
}

impl Port {
    /// `GET /` says whether the node is ready, as DynamoDB's endpoints do.
    fn probe(&self, head: &Parts) -> Response {
        let (status, text) = if head.uri.path() != "/" || !matches!(head.method, Method::GET | Method::HEAD) {
            (StatusCode::NOT_FOUND, "this is the DynamoDB API: give an SDK this endpoint without a path".to_owned())
        } else if let Err(error) = self.gateway.check_ready_for_tables() {
            (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
        } else {
            (StatusCode::OK, "healthy: the DynamoDB API of Cartwheel".to_owned())
        };
        body::response(status, "text/plain; charset=utf-8", text + "\n")
    }

    async fn call(&self, peer: &Peer, mut caller: Caller, head: &Parts, body: &[u8]) -> Result<Vec<u8>, Error> {
        let operation = operation_of(head);
        self.gateway.begin_trace(&mut caller);
        let invocation = Invocation::of(&head.headers, caller.principal(), operation, body);
        let mut invocation = invocation.unwrap_or_else(|| Invocation::single(self.gateway.request_id()));
        // If this node has refused the earlier attempts without effect, the retry can run as a first attempt.
        if invocation.is_retry && self.refused.lock().take_predecessor(invocation) {
            invocation.is_retry = false;
        }
        let region = Signature::of(head).map_or("us-east-1", |signature| signature.region);
        let session = Session::new(&self.gateway, &self.moved, caller, &*peer.has_left);
        let store = ClusterStore { session, invocation, region, has_encrypted_volume: self.has_encrypted_volume };
        let reply = run(&store, operation, body).await;
        self.gateway.end_trace(&store.session.caller, "dynamodb", || operation.to_owned());
        if reply.as_ref().is_err_and(has_had_no_effect) {
            self.refused.lock().note(invocation);
        }
        reply
    }

    /// Counts a request. Unknown operations count as `other`, so that clients can't create metric series.
    fn count(&self, operation: &str, error: Option<&Error>) {
        let operation = OPERATIONS.iter().find(|known| known.name == operation).map_or("other", |known| known.name);
        let error = error.map_or("none", |error| error.name.as_str());
        *self.gateway.table_stats().lock().requests.entry((operation, error)).or_default() += 1;
    }

    fn response(&self, caller: Option<Caller>, reply: Result<Vec<u8>, Error>) -> Response {
        let (status, json) = match reply {
            Ok(json) => (StatusCode::OK, json),
            Err(error) => (StatusCode::from_u16(error.status()).unwrap_or(StatusCode::BAD_REQUEST), error.to_json()),
        };
        let checksum = crc32fast::hash(&json);
        let mut json = Bytes::from(json);
        if let Some(caller) = caller {
            json = caller.account().hold(json.len()).attach_to(json);
        }
        let mut response = body::response(status, JSON, json);
        let headers = response.headers_mut();
        headers.insert("x-amz-crc32", checksum.into());
        headers.insert("x-amzn-requestid", xxhash_rust::xxh3::xxh3_64(&self.gateway.request_id().0).into());
        response
    }
}

/// Whether the request is signed for STS or IAM. Neither has a target, which spares other requests the parsing.
fn asks_for_an_account(head: &Parts) -> bool {
    !head.headers.contains_key("x-amz-target")
        && Signature::of(head).is_ok_and(|signature| matches!(signature.scope.split('/').nth(2), Some("sts" | "iam")))
}

/// Empty if the request names no operation of DynamoDB or its Streams.
fn operation_of(head: &Parts) -> &str {
    let target = head.headers.get("x-amz-target").and_then(|target| target.to_str().ok());
    match target.and_then(|target| target.split_once('.')) {
        Some(("DynamoDB_20120810" | "DynamoDBStreams_20120810", operation)) => operation,
        _ => "",
    }
}

/// Whether an SDK retries after this error, and no part of the attempt was applied.
fn has_had_no_effect(error: &Error) -> bool {
    matches!(error.name, ErrorName::Throttling | ErrorName::ServiceUnavailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documented_operations_are_those_of_the_table() {
        let mut table = String::new();
        for (state, is_supported) in [("supported", true), ("refused", false)] {
            let operations = OPERATIONS.iter().filter(|operation| operation.is_supported == is_supported);
            let names = Vec::from_iter(operations.map(|operation| operation.name));
            table += &format!("| {state} | `{}` |\n", names.join("` `"));
        }
        assert!(
            include_str!("../../docs/using/DYNAMODB.md").contains(&table),
            "docs/using/DYNAMODB.md needs:\n{table}"
        );
    }
}
