//! Hedges and pings, with two scripted nodes in memory and a paused clock.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{BoxFuture, Client, Connect, Streams};
use cartwheel_wire::message::Message;
use cartwheel_wire::message::client::{Get, Ping, Pong, PutDone, RequestError};
use cartwheel_wire::message::frame::{Flags, Frame};
use cartwheel_wire::message::hello::Welcome;
use tokio::io::DuplexStream;
use tokio::time::{Instant, sleep, timeout};

use crate::script::{Session, found, welcome};

const STALL: Duration = Duration::from_millis(500);
const QUICK: Duration = Duration::from_millis(80);

/// How a node treats pings once it has stalled.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Frozen,
    Sick,
    /// The node is well, and waits for a peer.
    Waiting,
}

#[derive(Default)]
struct Script {
    /// Strikes the node that gets the next request, and delays that request by `STALL`.
    fault: Option<Fault>,
    /// The reply to the next retry.
    refusal: Option<RequestError>,
    version: Option<u64>,
    /// All requests but pings, with their endpoints.
    received: Vec<(String, Frame)>,
}

#[derive(Clone)]
struct Nodes(Arc<Mutex<Script>>);

impl Connect for Nodes {
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let (client, node) = tokio::io::duplex(1 << 20);
        tokio::spawn(self.clone().serve(endpoint.to_owned(), Session::new(node)));
        let (read, write) = tokio::io::split(client);
        Box::pin(async move { Ok(Streams { read: Box::new(read), write: Box::new(write) }) })
    }
}

impl Nodes {
    async fn start(script: Script) -> (Self, Client) {
        let nodes = Self(Arc::new(Mutex::new(script)));
        let client = Client::builder().endpoints(["a:1", "b:1"]).connect(nodes.clone()).build().await.unwrap();
        sleep(QUICK).await;
        client.bucket("b").get("k").await.unwrap();
        client.bucket("b").put("k", "v").if_absent().await.unwrap();
        (nodes, client)
    }

    fn with<T>(&self, change: impl FnOnce(&mut Script) -> T) -> T {
        change(&mut self.0.lock().unwrap())
    }

    fn strike(&self, fault: Fault) {
        self.with(|script| script.fault = Some(fault));
        self.take_received();
    }

    fn take_received(&self) -> Vec<(String, Frame)> {
        self.with(|script| std::mem::take(&mut script.received))
    }

    async fn serve(self, endpoint: String, mut session: Session<DuplexStream>) {
        session.welcome(&Welcome { time_ms: 1_800_000_000_000, ..welcome() }).await;
        let mut is_sick = false;
        while let Some(request) = session.next_or_end().await {
            if request.kind != Ping::KIND {
                self.with(|script| script.received.push((endpoint.clone(), request.clone())));
                match self.with(|script| script.fault.take()) {
                    Some(Fault::Frozen) => sleep(STALL).await,
                    Some(fault) => {
                        is_sick = fault == Fault::Sick;
                        let others = async {
                            while let Some(other) = session.next_or_end().await {
                                self.answer(&mut session, &other, is_sick).await;
                            }
                        };
                        if timeout(STALL, others).await.is_ok() {
                            return;
                        }
                    }
                    None => {}
                }
            }
            self.answer(&mut session, &request, is_sick).await;
        }
    }

    /// The context of a write tells a first attempt from a retry.
    async fn answer(&self, session: &mut Session<DuplexStream>, request: &Frame, is_sick: bool) {
        let is_retry = request.flags == Flags::REPEATED;
        let version = self.with(|script| script.version);
        let refusal = if is_retry { self.with(|script| script.refusal.take()) } else { None };
        match (request.kind, refusal) {
            (_, Some(refusal)) => session.refuse(request, &refusal).await,
            (Ping::KIND, _) => session.answer(request, &Pong { is_sick }).await,
            (Get::KIND, _) => session.answer(request, &found("value")).await,
            _ => {
                let context = Bytes::from(if is_retry { "repeat" } else { "first" });
                let done = PutDone { context, explain: None, found: 0, total: None, version, replies: None };
                session.answer(request, &done).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_at_a_frozen_or_sick_node_is_hedged_as_a_retry() {
    for fault in [Fault::Frozen, Fault::Sick] {
        let (nodes, client) = Nodes::start(Script::default()).await;
        nodes.strike(fault);
        let began = Instant::now();
        let written = client.bucket("b").put("k", "v").await.unwrap();
        assert!(began.elapsed() < QUICK && written.in_doubt, "{fault:?}: {:?}", began.elapsed());
        let received = nodes.take_received();
        assert_ne!(received[0].0, received[1].0);
        assert_eq!((received[1].1.flags, &received[1].1.body), (Flags::REPEATED, &received[0].1.body));
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_is_avoided_until_a_ping_finds_it_well() {
    for (fault, recovers) in [(Fault::Frozen, true), (Fault::Sick, false)] {
        let (nodes, client) = Nodes::start(Script::default()).await;
        nodes.strike(fault);
        timeout(QUICK, client.bucket("b").get("k").send()).await.unwrap().unwrap();
        let (struck, _) = nodes.take_received().remove(0);
        for is_used in [false, recovers] {
            for _ in 0..20 {
                sleep(QUICK).await;
                client.bucket("b").get("k").await.unwrap();
            }
            assert_eq!(nodes.take_received().iter().any(|(endpoint, _)| *endpoint == struck), is_used, "{fault:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_is_not_hedged_at_a_well_node_or_if_it_is_large() {
    for (fault, len) in [(Fault::Waiting, 1), (Fault::Sick, 70_000)] {
        let (nodes, client) = Nodes::start(Script::default()).await;
        nodes.strike(fault);
        client.bucket("b").put("k", vec![0_u8; len]).await.unwrap();
        let counts = client.request_counts();
        assert!(counts.hedges == 0 && counts.pings > 0, "{fault:?}: {counts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_conditional_write_is_hedged_only_in_a_linearizable_bucket() {
    for (version, hedges) in [(None, 0), (Some(1), 1)] {
        let (nodes, client) = Nodes::start(Script { version, ..Script::default() }).await;
        nodes.strike(Fault::Frozen);
        client.bucket("b").put("k", "v").if_absent().await.unwrap();
        assert_eq!(client.request_counts().hedges, hedges);
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_attempt_counts_only_if_the_hedge_has_had_no_effect() {
    let in_doubt = RequestError::QuorumUnreachable { required: 2, acknowledged: 1, failed: 2 };
    let cases = [(RequestError::RetryTooLate, "first"), (RequestError::TimeUnverified, "first"), (in_doubt, "repeat")];
    for (refusal, context) in cases {
        let (nodes, client) = Nodes::start(Script { refusal: Some(refusal), ..Script::default() }).await;
        nodes.strike(Fault::Frozen);
        let written = client.bucket("b").put("k", "v").await.unwrap();
        assert!(nodes.with(|script| script.refusal.is_none()));
        assert_eq!(written.context, cartwheel_client::Context::from_bytes(Bytes::from(context)));
    }
}
