//! Names with several addresses, and nodes that drain.

use std::io;
use std::sync::{Arc, Mutex};

use cartwheel_client::{Client, Connect, RequestError, Streams, TcpConnect};
use cartwheel_wire::message::Kind;
use cartwheel_wire::message::frame::{Flags, Frame};
use futures::future::{BoxFuture, ready};

use crate::script::{LONG, Node, found};

/// Resolves every name to the same addresses, which the test changes.
#[derive(Clone)]
pub struct Names(pub Arc<Mutex<Vec<String>>>);

impl Connect for Names {
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        TcpConnect.connect(endpoint)
    }

    fn resolve(&self, _: &str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> {
        Some(Box::pin(ready(Ok(self.0.lock().unwrap().clone()))))
    }
}

#[tokio::test]
async fn a_frozen_dns_address_blocks_no_request_and_a_new_address_is_discovered() {
    let (frozen, first, later) = (Node::listen().await, Node::listen().await, Node::listen().await);
    let names = Names(Arc::new(Mutex::new(vec![frozen.endpoint(), first.endpoint()])));
    let builder = Client::builder()
        .endpoints(["cartwheel:7400"])
        .connect(names.clone())
        .hedging(false)
        .timeout(LONG)
        .connect_timeout(LONG);
    let (client, mut session) = first.connect(builder).await;
    let serve = async {
        let get = session.next().await;
        session.answer(&get, &found("milk")).await;
    };
    tokio::join!(client.bucket("default").get("cart").send(), serve).0.unwrap();
    *names.0.lock().unwrap() = vec![later.endpoint()];
    later.accept().await;
}

#[tokio::test]
async fn a_write_unanswered_by_a_draining_node_has_a_known_outcome() {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder().retries(0)).await;
    let drain = async {
        let put = session.next().await;
        let stopping =
            RequestError::NotServing { node: cartwheel_wire::node::NodeId(1), cause: "it is stopping".to_owned() };
        session.refuse(&Frame { kind: Kind::NONE, flags: Flags::ERROR, call: 0, ..put }, &stopping).await;
    };
    let (added, ()) = tokio::join!(client.bucket("views").counter("page").add(1).send(), drain);
    assert!(!added.unwrap_err().outcome_is_unknown());
}
