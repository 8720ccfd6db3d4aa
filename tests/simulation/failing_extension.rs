//! An extension that fails in a simulated cluster: its own failures count against its own budget,
//! and those that the simulator asks for against none.

use std::panic::catch_unwind;
use std::time::Duration;

use actix::{Actor, Context, Handler, Supervised};
use cartwheel::message::client::{ExtensionState, RequestError};
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Extension, NoSettings, NodeHandle, Reach, Request};
use cartwheel_simulation::{ClientResult, Cluster, Mix, Simulation, millis, secs};
use serde::{Deserialize, Serialize};

struct Fragile;

impl Actor for Fragile {
    type Context = Context<Self>;
}

impl Supervised for Fragile {}

#[derive(Debug, Serialize, Deserialize)]
struct Fail;

impl Message for Fail {
    const KIND: Kind = Kind(0x8020);
    type Reply = ();
}

impl Handler<Request<Fail>> for Fragile {
    type Result = Result<(), RequestError>;

    fn handle(&mut self, _: Request<Fail>, _: &mut Self::Context) -> Self::Result {
        panic!("a test asked for a panic");
    }
}

fn fragile() -> Extension {
    Extension::new("fragile", |_: NodeHandle, _: NoSettings| Fragile).answers::<Fail>(Reach::Clients).build()
}

/// Asks until the extension has ended, which has rested for so long in all.
async fn fail_to_the_end(cluster: &Cluster, expected: Duration) -> ClientResult {
    let client = cluster.client_of([1], 0).await;
    let mut rests = Duration::ZERO;
    loop {
        // Lost, or refused while it rests.
        assert!(client.unrecorded().ask(&Fail).await.is_err());
        let status = client.unrecorded().status().await?;
        match &status.extensions[0].state {
            ExtensionState::BackingOff { delay_ms, .. } => {
                let delay = Duration::from_millis(*delay_ms);
                rests += delay;
                tokio::time::sleep(delay).await;
            }
            ExtensionState::Ended { cause } => {
                let often = "11 failures in a short time, the last: the actor panicked: ";
                assert_eq!(*cause, format!("{often}a test asked for a panic"));
                assert_eq!(status.extensions[0].restarts, 10);
                assert_eq!(rests, expected);
                return Ok(());
            }
            ExtensionState::Shown(_) | ExtensionState::Silent | ExtensionState::Stalled { .. } => {}
        }
    }
}

#[test]
fn an_extension_backs_off_and_ends_at_its_restart_limit_while_its_node_continues() {
    let report = Simulation::from_seed(1)
        .extension(fragile(), "")
        .client("alice", |cluster| async move {
            fail_to_the_end(&cluster, millis(42_700)).await?;
            let bucket = cluster.client_of([1], 0).await.bucket();
            bucket.put("cart", "milk").w(3).await?;
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn injected_panics_do_not_count_against_the_restart_limit_of_an_extension() {
    let report = Simulation::from_seed(2)
        .extension(fragile(), "")
        .configure(|config| config.supervision.extension_restarts_max = 0)
        .faults(Mix::empty().panics(true).until(secs(160)))
        .at_most(secs(200))
        .client("alice", |cluster| async move {
            cluster.until(secs(161)).await;
            let mut restarts = 0;
            for node in 1..=3 {
                let client = cluster.client_of([node], 4).await;
                let status = client.unrecorded().status().await?;
                let extension = &status.extensions[0];
                assert_eq!(extension.state, ExtensionState::Shown(Vec::new()));
                restarts += extension.restarts;
            }
            assert!(restarts > 0, "it was never asked to panic");
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn invalid_extension_settings_fail_with_the_toml_parse_error() {
    let panicked = catch_unwind(|| Simulation::from_seed(3).extension(fragile(), "keep = = 7"));
    let text = panicked.err().and_then(|panic| panic.downcast::<String>().ok()).expect("a panic with its reason");
    let expected = "the settings of extension fragile are no TOML: TOML parse error at line 1";
    assert!(text.starts_with(expected), "{text}");
}
