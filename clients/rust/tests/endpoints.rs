//! Clients with several endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cartwheel_client::{Client, Error};
use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::frame::{Flags, Frame};
use cartwheel_wire::message::{Kind, encode};
use futures::future::{join, join_all};
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::script::{LONG, Node, SHORT, found};

/// An address without a listener.
async fn nowhere() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap().to_string()
}

#[tokio::test]
async fn connections_are_spread_over_the_endpoints() {
    let nodes = [Node::listen().await, Node::listen().await];
    let endpoints = nodes.iter().map(Node::endpoint);
    let builder = Client::builder().endpoints(endpoints).connections(4);
    let accepted = nodes.iter().map(|node| join(node.accept(), node.accept()));
    let (client, _sessions) = join(builder.build(), join_all(accepted)).await;
    assert!(client.is_ok());
}

#[tokio::test]
async fn requests_take_turns_on_the_connections() {
    let node = Node::listen().await;
    let sessions = join(node.accept(), node.accept());
    let (client, (one, other)) = join(node.builder().connections(2).build(), sessions).await;
    let bucket = client.unwrap().bucket("default");
    let received = [one, other].map(|mut session| {
        let received = Arc::new(AtomicUsize::new(0));
        let count = received.clone();
        tokio::spawn(async move {
            while let Some(question) = session.next_or_end().await {
                count.fetch_add(1, Ordering::Relaxed);
                session.answer(&question, &found("value")).await;
            }
        });
        received
    });
    let received = || received.each_ref().map(|count| count.load(Ordering::Relaxed));
    // Both handshakes are sent, but the client may not have read them yet.
    while received().contains(&0) {
        bucket.get("warm").await.unwrap();
    }
    let before = received();
    for key in 0..8 {
        bucket.get([key]).await.unwrap();
    }
    assert_eq!(received(), before.map(|count| count + 4));
}

#[tokio::test]
async fn one_endpoint_of_several_is_enough() {
    let node = Node::listen().await;
    let endpoints = [nowhere().await, node.endpoint(), nowhere().await];
    for connections in [1, 3] {
        let builder = Client::builder().endpoints(&endpoints);
        let builder = builder.connections(connections).connect_timeout(LONG);
        let (_client, mut session) = node.connect(builder).await;
        drop(_client);
        assert!(session.next_or_end().await.is_none());
    }
}

#[tokio::test]
async fn the_error_without_a_reachable_endpoint_names_all_endpoints() {
    let endpoints = vec![nowhere().await, nowhere().await];
    let built = Client::builder().endpoints(&endpoints).build().await;
    let error = built.unwrap_err();
    std::assert_matches!(error, Error::Unreachable { .. }, "{error}");
    let tried = error.attempts().iter().map(|attempt| attempt.endpoint.to_string());
    assert_eq!(tried.collect::<Vec<_>>(), endpoints);
    assert!(!error.outcome_is_unknown());
}

#[tokio::test]
async fn requests_go_to_the_other_node_until_a_lost_one_is_back() {
    let (one, other) = (Node::listen().await, Node::listen().await);
    let builder = one.builder().endpoints([one.endpoint(), other.endpoint()]);
    let sessions = join(one.accept(), other.accept());
    let (client, (lost, mut kept)) = join(builder.build(), sessions).await;
    let bucket = client.unwrap().bucket("default");
    drop(lost);
    for key in 0..4 {
        let script = async {
            let question = kept.next().await;
            kept.answer(&question, &found("kept")).await;
        };
        let (object, ()) = join(bucket.get([key]).send(), script).await;
        assert_eq!(object.unwrap().value().unwrap().unwrap(), "kept");
    }
    let mut back = one.accept().await;
    let reads = join_all((0..8).map(|key| bucket.get([key]).send()));
    let script = async {
        let mut heard_back = false;
        for _ in 0..8 {
            tokio::select! {
                biased;
                question = back.next() => {
                    heard_back = true;
                    back.answer(&question, &found("back")).await;
                }
                question = kept.next() => kept.answer(&question, &found("kept")).await,
            }
        }
        heard_back
    };
    let (objects, heard_back) = join(reads, script).await;
    assert!(objects.iter().all(Result::is_ok));
    // These reads may all have been sent before the new handshake was done; the next ones are not.
    if !heard_back {
        let reads = join(bucket.get("a").send(), bucket.get("b").send());
        tokio::select! {
            biased;
            _ = reads => panic!("one of them is for the node that came back"),
            _ = back.next() => {}
        }
    }
}

#[tokio::test]
async fn requests_go_to_the_other_node_while_one_is_overloaded() {
    let (busy, other) = (Node::listen().await, Node::listen().await);
    let builder = busy.builder();
    let builder = builder.endpoints([busy.endpoint(), other.endpoint()]);
    let sessions = join(busy.accept(), other.accept());
    let (client, (mut busy, mut other)) = join(builder.build(), sessions).await;
    let bucket = client.unwrap().bucket("default");
    tokio::spawn(async move {
        while let Some(question) = other.next_or_end().await {
            other.answer(&question, &found("value")).await;
        }
    });
    tokio::spawn(async move {
        // Longer than a request may take, so that it is not sent again.
        let retry_after_ms = u32::MAX;
        let refusal = RequestError::Overloaded { retry_after_ms };
        while let Some(question) = busy.next_or_end().await {
            busy.refuse(&question, &refusal).await;
        }
    });
    while bucket.get("first").await.is_ok() {}
    for key in 0..20 {
        bucket.get([key]).await.unwrap();
    }
}

#[tokio::test]
async fn the_last_clone_closes_the_connections() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let bucket = client.clone().bucket("default");
    drop(client);
    let script = async {
        let question = session.next().await;
        session.answer(&question, &found("value")).await;
    };
    let (object, ()) = join(bucket.get("key").send(), script).await;
    assert!(object.is_ok());
    drop(bucket);
    assert!(session.next_or_end().await.is_none());
}

/// Otherwise it would displace another idle client, which would reconnect too, and so on.
#[tokio::test]
async fn a_connection_closed_by_a_full_node_is_reopened_by_the_next_request() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let last = Frame {
        kind: Kind::NONE,
        flags: Flags::ERROR,
        call: 0,
        remaining_ms: 0,
        body: encode(&RequestError::TooManyConnections { limit: 4096 }),
    };
    session.say(&last).await.unwrap();
    assert!(session.next_or_end().await.is_none(), "the client closes");
    let early = timeout(SHORT, node.take()).await;
    assert!(early.is_err(), "no connection without a request");
    let script = async {
        let mut session = node.accept().await;
        let question = session.next().await;
        session.answer(&question, &found("value")).await;
    };
    let bucket = client.bucket("default");
    let (object, ()) = join(bucket.get("key").send(), script).await;
    assert_eq!(object.unwrap().value().ok().flatten(), Some(&Bytes::from("value")));
}
