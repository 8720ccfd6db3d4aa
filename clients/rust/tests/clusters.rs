//! Endpoints at which a node of another cluster replies.

use std::sync::{Arc, Mutex};

use cartwheel_client::{Client, Error, ErrorKind, RequestError};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::names::Names;
use crate::script::{LONG, Node, found, welcome};

const OWN: &str = "07070707070707070707070707070707";
const OTHER: &str = "08080808080808080808080808080808";

/// Welcomes every client, and replies to every read, until the result is dropped.
fn serve(node: Node) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        loop {
            let mut session = node.accept().await;
            while let Some(get) = session.next_or_end().await {
                session.answer(&get, &found("foreign")).await;
            }
        }
    });
    tasks
}

fn is_wrong_cluster(error: &Error) -> bool {
    error.refusal() == Some(&RequestError::WrongCluster { wanted: OWN.to_owned(), found: OTHER.to_owned() })
}

#[tokio::test]
async fn a_client_names_its_first_cluster_in_later_handshakes_and_refuses_another_cluster() {
    let node = Node::listen().await;
    let (client, session) = node.connect(node.builder()).await;
    assert_eq!(client.cluster_id().to_string(), OWN);
    drop(session);
    let hello = node.take().await.welcome(&welcome()).await;
    assert_eq!(hello.cluster, Some(vec![7; 16]));

    let _stranger = serve(node.of_another_cluster());
    let error = client.bucket("default").get("cart").await.unwrap_err();
    assert!(is_wrong_cluster(&error), "{error}");
    assert_eq!(error.kind(), ErrorKind::NotAllowed);
}

#[tokio::test]
async fn an_outage_is_worth_a_retry_although_one_endpoint_belongs_to_another_cluster() {
    let (own, stranger) = (Node::listen().await, Node::listen().await.of_another_cluster());
    let (client, session) = own.connect(own.builder().endpoints([own.endpoint(), stranger.endpoint()])).await;
    // This handshake has begun before the client knew its cluster.
    assert!(stranger.accept().await.next_or_end().await.is_none(), "the client closes the connection");
    let _stranger = serve(stranger);
    drop((own, session));
    let error = client.bucket("default").get("cart").await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }) && error.to_string().contains(OTHER), "{error}");
    assert_eq!(error.kind(), ErrorKind::Retry);
}

#[tokio::test]
async fn a_url_names_the_cluster() {
    let stranger = Node::listen().await.of_another_cluster();
    let url = format!("cartwheel://{}?cluster={OWN}", stranger.endpoint());
    let builder = stranger.builder().url(&url).unwrap();
    let _stranger = serve(stranger);
    let error = builder.build().await.unwrap_err();
    assert!(is_wrong_cluster(&error), "{error}");
}

#[tokio::test]
async fn requests_report_that_a_name_has_moved_to_another_cluster() {
    let (own, stranger) = (Node::listen().await, Node::listen().await.of_another_cluster());
    let names = Names(Arc::new(Mutex::new(vec![own.endpoint()])));
    let builder = Client::builder().endpoints(["cartwheel:7400"]).connect(names.clone()).hedging(false);
    let (client, session) = own.connect(builder.timeout(LONG).connect_timeout(LONG)).await;
    *names.0.lock().unwrap() = vec![stranger.endpoint()];
    let _stranger = serve(stranger);
    drop((own, session));
    let reported = async { while !is_wrong_cluster(&client.bucket("default").get("cart").await.unwrap_err()) {} };
    timeout(LONG, reported).await.expect("a request fails with WrongCluster");
}
