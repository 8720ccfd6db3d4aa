//! The times at which a client asks for the layout.

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use cartwheel::message::client::{BucketList, Ring, RingDescription};
use cartwheel::message::frame::Flags;
use cartwheel::message::{Message, encode};
use cartwheel_client::Client;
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
                })
            }
            BucketList::KIND => encode(&<BucketList as Message>::Reply::new()),
            _ => encode(&found("milk")),
        };
        session
            .say(&reply(&request, Flags::REPLY, body).in_epoch(epoch))
            .await?;
    }
    Ok(())
}

#[test]
fn a_client_asks_for_the_layout_every_ten_seconds_and_after_a_reply_from_a_newer_epoch() {
    let looks = Rc::default();
    let mut sim = turmoil::Builder::new()
        .rng_seed(1)
        .simulation_duration(Duration::from_secs(20))
        .build();
    sim.host("node", || node(Rc::clone(&looks)));
    sim.client("client", async {
        let builder = Client::builder().endpoints([format!("node:{PORT}")]);
        let client = builder
            .connect(SimulatedConnect)
            .follow_layout()
            .build()
            .await?;
        while turmoil::elapsed().as_secs() < 15 {
            client.bucket("default").get("cart").await?;
        }
        Ok(())
    });
    sim.run().unwrap();
    assert_eq!(*looks.borrow(), [0, 3, 13]);
}
