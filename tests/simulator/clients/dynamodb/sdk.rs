//! The calls of the DynamoDB API as an AWS SDK sends them through a load balancer: each attempt goes to any node.

use std::time::Duration;
use std::{fmt, io};

use cartwheel::ring::layout::Principal;
use cartwheel_dynamodb::command_of;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::tables::GOODS;
use crate::clients::cluster::Cluster;
use crate::clients::work::RetryPolicy;
use crate::cluster::name;
use crate::dice::Dice;
use crate::history::{Outcome, Span};
use crate::time::{millis, secs};

/// The port for `listen.dynamodb`.
pub const DYNAMODB_PORT: u16 = 8000;

/// No retry begins later. A node holds a request for five seconds, and the shortest retry window of a run is ten.
const RETRY_TIME: Duration = secs(4);

/// A client that waits longer for nodes that are down sends too few requests during the faults.
const CONNECT_TIME: Duration = millis(100);

/// A client of the DynamoDB API. Each attempt has a connection of its own.
pub struct Sdk<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) dice: Dice,
    attempts_max: u32,
    attempt_timeout: Duration,
    loses_replies: bool,
    /// If set, the first attempt of each call gets no reply, and its retry comes this much later.
    first_retry_after: Option<Duration>,
}

/// A request with its invocation id, and the number of its attempts so far.
pub struct Call {
    operation: &'static str,
    body: String,
    invocation: u64,
    attempts: u32,
    /// When the last attempt began.
    attempted: Duration,
}

/// Why an attempt has failed.
#[derive(Debug)]
pub enum Failure {
    /// No connection was made.
    NotSent,
    /// The request was sent, and no whole response has arrived.
    NoReply,
    /// The name of an error, such as `ValidationException`, and its message.
    Error(String, String),
}

impl Failure {
    /// Whether this is the error of that name.
    pub fn is(&self, error: &str) -> bool {
        matches!(self, Self::Error(name, _) if name == error)
    }

    fn is_in_doubt(&self) -> bool {
        matches!(self, Self::NoReply) || self.is("InternalServerError")
    }

    pub(super) fn is_retried(&self) -> bool {
        let is_transient = self.is("ServiceUnavailable") || self.is("ThrottlingException");
        is_transient || self.is_in_doubt() || matches!(self, Self::NotSent)
    }

    /// A retry gets the outcome of the first attempt, so such a failure holds for all attempts.
    fn is_of_a_condition(&self) -> bool {
        self.is("ConditionalCheckFailedException") || self.is("TransactionCanceledException")
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self:?}")
    }
}

impl std::error::Error for Failure {}

impl<'a> Sdk<'a> {
    /// A client that waits for each reply for longer than a node holds a request.
    pub fn new(cluster: &'a Cluster) -> Self {
        let dice = Dice::new(cluster.seed, &format!("SDK {}", cluster.history.borrow_mut().next_client()));
        Self { cluster, dice, attempts_max: 6, attempt_timeout: secs(8), loses_replies: false, first_retry_after: None }
    }

    /// A client that waits a minute for each reply, as the SDK for Python does.
    pub fn with_long_timeout(cluster: &'a Cluster) -> Self {
        Self { attempt_timeout: secs(60), ..Self::new(cluster) }
    }

    /// A client that loses some replies, and whose retries may overtake their first attempts.
    pub(super) fn unreliable(cluster: &'a Cluster, retry_policy: RetryPolicy) -> Self {
        let mut sdk = Self { loses_replies: true, ..Self::new(cluster) };
        if retry_policy == RetryPolicy::Patient {
            sdk.attempt_timeout = millis(*sdk.dice.pick(&[400, 800, 2_500]));
        } else {
            sdk.attempt_timeout = millis(*sdk.dice.pick(&[200, 400]));
            sdk.attempts_max = 3;
        }
        sdk
    }

    pub(super) fn with_late_retries(cluster: &'a Cluster, after: Duration) -> Self {
        Self { first_retry_after: Some(after), attempt_timeout: secs(2), ..Self::new(cluster) }
    }

    /// A call with a new invocation id, for [`Self::attempt`].
    pub fn prepare(&mut self, operation: &'static str, request: &Value) -> Call {
        let invocation = self.dice.below(u64::MAX);
        Call { operation, body: request.to_string(), invocation, attempts: 0, attempted: Duration::ZERO }
    }

    /// Sends a request with retries, and returns the result of the last attempt.
    pub async fn call(&mut self, operation: &'static str, request: &Value) -> Result<Value, Failure> {
        self.retry(operation, request).await.1
    }

    /// Sends a valid read or write of a table's items. Fails the run at an error that no fault explains, since an
    /// application does not retry those.
    pub(super) async fn access(
        &mut self,
        table: &str,
        operation: &'static str,
        request: &Value,
    ) -> (Span, Option<Value>) {
        let was_created = self.cluster.history.borrow().lasting_tables.contains(table);
        let (span, reply) = self.retry(operation, request).await;
        if let Err(failure @ Failure::Error(name, message)) = &reply {
            let is_explained = match &**name {
                "ResourceNotFoundException" => !was_created || self.cluster.history.borrow().rollback.is_some(),
                // The other indexes of this table are as old as the table.
                "ValidationException" if table == GOODS && request["IndexName"] != "by-shape" => false,
                "ValidationException" => message.contains("specified index") || message.contains("backfilling"),
                // No table has a quota.
                "LimitExceededException" => self.cluster.history.borrow().had_a_full_disk_since(span.asked),
                _ if failure.is_of_a_condition() => request.to_string().contains("ConditionExpression"),
                _ => failure.is_retried(),
            };
            if !is_explained {
                self.cluster.fail(format!("at {:?}, {operation} {request} has got {failure}", span.ended));
            }
        }
        (span, reply.ok())
    }

    async fn retry(&mut self, operation: &'static str, request: &Value) -> (Span, Result<Value, Failure>) {
        let asked = self.cluster.now();
        let mut call = self.prepare(operation, request);
        let mut is_in_doubt = false;
        let reply = loop {
            let failure = match self.attempt_anywhere(&mut call).await {
                Err(failure) if failure.is_retried() => failure,
                reply => break reply,
            };
            is_in_doubt |= failure.is_in_doubt();
            self.cluster.sleep(millis(self.dice.below(10 << call.attempts))).await;
            if call.attempts == self.attempts_max || self.cluster.now() > asked + RETRY_TIME {
                break Err(failure);
            }
        };
        if let Err(failure) = &reply
            && !failure.is_retried()
        {
            self.check_refusal(&call, failure);
        }
        let (outcome, event) = match &reply {
            Ok(_) if is_in_doubt => (Outcome::Acknowledged, "a DynamoDB call that succeeded after a lost reply"),
            Ok(_) => (Outcome::Acknowledged, "a DynamoDB call that succeeded"),
            Err(failure) if failure.is_of_a_condition() => (Outcome::Refused, "a DynamoDB call whose condition failed"),
            Err(_) if is_in_doubt => (Outcome::Unknown, "a DynamoDB call of unknown outcome"),
            Err(_) => (Outcome::Refused, "a DynamoDB call that was refused"),
        };
        self.cluster.happened(event);
        if is_in_doubt && reply.as_ref().is_ok_and(|reply| reply["Attributes"]["padding"].is_object()) {
            self.cluster.happened("a retry that returned a large DynamoDB item");
        }
        (Span { asked, ended: self.cluster.now(), outcome }, reply)
    }

    /// Fails the run if a retry is refused although an earlier attempt has changed the table.
    fn check_refusal(&self, call: &Call, failure: &Failure) {
        let Call { operation, body, invocation, attempted, .. } = call;
        // Another operator may have deleted the changed table.
        if *operation != "DeleteTable" && failure.is("ResourceNotFoundException") {
            return;
        }
        let command =
            command_of(&Principal::Anonymous, operation, body.as_bytes(), format!("{invocation:x}").as_bytes());
        for (at, metadata) in &self.cluster.history.borrow().metadata {
            if at <= attempted && metadata.commands.contains(&command) {
                return self.cluster.fail(format!("{operation} {body} was applied by {at:?}, and has got {failure}"));
            }
        }
    }

    /// Whether a node answers the probe of a load balancer with success.
    pub(super) async fn is_ready(&self, node: u64) -> bool {
        let request = "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        self.send(node, request, self.attempt_timeout).await.is_ok()
    }

    pub(super) async fn attempt_anywhere(&mut self, call: &mut Call) -> Result<Value, Failure> {
        let node = *self.dice.pick(&self.cluster.serving());
        let delay = if call.attempts == 0 { self.first_retry_after } else { None };
        let loses_reply = delay.is_some() || self.loses_replies && self.dice.one_in(6);
        if !loses_reply {
            return self.attempt(node, call).await;
        }
        // The connection ends before, during or after the node's work.
        let timeout = millis(self.dice.below(120));
        let _ = self.exchange(node, call, timeout).await;
        if let Some(delay) = delay {
            self.cluster.sleep(delay).await;
        }
        Err(Failure::NoReply)
    }

    /// Sends the next attempt of a call to a node. An empty response is `null`.
    pub async fn attempt(&self, node: u64, call: &mut Call) -> Result<Value, Failure> {
        self.exchange(node, call, self.attempt_timeout).await
    }

    async fn exchange(&self, node: u64, call: &mut Call, timeout: Duration) -> Result<Value, Failure> {
        call.attempts += 1;
        call.attempted = self.cluster.now();
        let Call { operation, body, invocation, attempts, attempted } = &*call;
        let request = format!(
            "POST / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\n\
             amz-sdk-invocation-id: {invocation:x}\r\namz-sdk-request: attempt={attempts}; max={}\r\n\
             Content-Type: application/x-amz-json-1.0\r\nContent-Length: {}\r\n\r\n{body}",
            self.attempts_max,
            body.len(),
        );
        let reply = self.send(node, &request, timeout).await;
        let told = reply.as_ref().map_or_else(Failure::to_string, Value::to_string);
        let since = attempted.as_micros();
        self.cluster.note(&format!("since {since}, attempt {attempts} at node {node} of {operation} {body}: {told}"));
        reply
    }

    async fn send(&self, node: u64, request: &str, timeout: Duration) -> Result<Value, Failure> {
        let cluster = self.cluster;
        let mut silence = Failure::NotSent;
        let exchange = async {
            let address = format!("{}:{DYNAMODB_PORT}", name(node));
            let mut wire = tokio::time::timeout(CONNECT_TIME, cluster.wires.connect(&cluster.host, &address)).await??;
            silence = Failure::NoReply;
            wire.write_all(request.as_bytes()).await?;
            let mut response = String::new();
            wire.read_to_string(&mut response).await?;
            io::Result::Ok(response)
        };
        let response = tokio::time::timeout(timeout, exchange).await.ok().and_then(Result::ok).unwrap_or_default();
        parse(&response).unwrap_or(Err(silence))
    }
}

/// `None` if the response is cut short.
fn parse(response: &str) -> Option<Result<Value, Failure>> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    if !head.lines().any(|line| line.eq_ignore_ascii_case(&format!("content-length: {}", body.len()))) {
        return None;
    }
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    if head.starts_with("HTTP/1.1 200") {
        return Some(Ok(json));
    }
    let name = json["__type"].as_str().and_then(|name| name.rsplit('#').next()).unwrap_or(head);
    Some(Err(Failure::Error(name.to_owned(), json["message"].as_str().unwrap_or(body).to_owned())))
}
