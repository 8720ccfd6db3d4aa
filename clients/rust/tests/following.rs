//! The times at which a client asks for the layout, and the nodes that it chooses then.

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use cartwheel_client::Client;
use cartwheel_wire::message::client::{BucketList, MemberDescription, Ring, RingDescription};
use cartwheel_wire::message::frame::Flags;
use cartwheel_wire::message::{Message, encode};
use cartwheel_wire::node::NodeId;
use turmoil::net::TcpListener;

use crate::script::{Session, found, reply, welcome};
use crate::simulation::{PORT, SimulatedConnect};

/// A node whose second epoch begins after three seconds. It notes the seconds of the requests for its layout.
async fn node(looks: Rc<RefCell<Vec<u64>>>) -> turmoil::Result {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let mut session = Session::new(listener.accept().await?.0);
    session.welcome(&welcome()).await;
    while let Some(request) = session.next_or_end().await {
        let second = turmoil::elapsed().as_secs();
        let epoch = if second < 3 { 1 } else { 2 };
        let body = match request.kind {
            Ring::KIND => {
                looks.borrow_mut().push(second);
                encode(&RingDescription {
                    epoch,
                    partitions: 1,
                    members: Vec::new(),
                    owners: Vec::new(),
                    keyspaces: Vec::new(),
                })
            }
            BucketList::KIND => encode(&<BucketList as Message>::Reply::new()),
            _ => encode(&found("milk")),
        };
        session.say(&reply(&request, Flags::REPLY, body).in_epoch(epoch)).await?;
    }
    Ok(())
}

#[test]
fn a_client_asks_for_the_layout_every_ten_seconds_and_after_a_reply_from_a_newer_epoch() {
    let looks = Rc::default();
    let mut sim = turmoil::Builder::new().rng_seed(1).simulation_duration(Duration::from_secs(20)).build();
    sim.host("node", || node(Rc::clone(&looks)));
    sim.client("client", async {
        let builder = Client::builder().endpoints([format!("node:{PORT}")]);
        let client = builder.connect(SimulatedConnect).follow_layout().build().await?;
        while turmoil::elapsed().as_secs() < 15 {
            client.bucket("default").get("cart").await?;
        }
        Ok(())
    });
    sim.run().unwrap();
    assert_eq!(*looks.borrow(), [0, 3, 13]);
}

const ZONES: [&str; 2] = ["north", "south"];

/// The only node of a zone. It has the name of the zone, and so have its values.
async fn node_of(zone: &'static str) -> turmoil::Result {
    let member = |(node, zone): (u64, &str)| MemberDescription {
        node: NodeId(node),
        client: format!("{zone}:{PORT}"),
        bridge: String::new(),
        zone: zone.to_owned(),
    };
    let ring = encode(&RingDescription {
        epoch: 1,
        partitions: 1,
        members: (1..).zip(ZONES).map(member).collect(),
        owners: vec![vec![NodeId(1), NodeId(2)]],
        keyspaces: Vec::new(),
    });
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let mut session = Session::new(listener.accept().await?.0);
    session.welcome(&welcome()).await;
    while let Some(request) = session.next_or_end().await {
        let body = match request.kind {
            Ring::KIND => ring.clone(),
            BucketList::KIND => encode(&<BucketList as Message>::Reply::new()),
            _ => encode(&found(zone)),
        };
        session.say(&reply(&request, Flags::REPLY, body)).await?;
    }
    Ok(())
}

/// Reads some values, all of which have to come from one zone.
async fn expect_only(zone: &str, client: &Client) -> turmoil::Result {
    for _ in 0..10 {
        let found = client.bucket("default").get("cart").await?;
        assert_eq!(found.value().unwrap().unwrap(), zone.as_bytes());
    }
    Ok(())
}

#[test]
fn a_client_prefers_its_local_zone_and_fails_over_to_another() {
    let mut sim = turmoil::Builder::new().rng_seed(1).simulation_duration(Duration::from_secs(60)).build();
    for zone in ZONES {
        sim.host(zone, move || node_of(zone));
    }
    sim.client("client", async {
        let builder = Client::builder().endpoints(ZONES.map(|zone| format!("{zone}:{PORT}")));
        let client = builder.connect(SimulatedConnect).zone("south").build().await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        expect_only("south", &client).await?;
        turmoil::hold("client", "south");
        expect_only("north", &client).await
    });
    sim.run().unwrap();
}
