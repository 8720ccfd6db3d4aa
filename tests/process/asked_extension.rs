//! A node with TLS and an extension, which the command line and clients ask with JSON.

use std::ffi::OsString;
use std::process::Stdio;

use actix::{Actor, Context, Handler, Supervised};
use cartwheel::message::client::{AskExtension, RequestError};
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Consumed, Extension, NoSettings, NodeHandle, Reach, Request};
use cartwheel_client::{Client, Grant, Password, Role, Tls, UserEdit};
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::command::run;
use crate::http::{address_of, send};
use crate::secure::{PASSWORD, eventually};

/// The variable that makes this process a node, and names its configuration file.
const CONFIG: &str = "NODE_WITH_A_DOUBLER";

struct Doubler;

impl Actor for Doubler {
    type Context = Context<Self>;
}

impl Supervised for Doubler {}

#[derive(Serialize, Deserialize)]
struct Double {
    number: u32,
}

impl Message for Double {
    const KIND: Kind = Kind(0x8000);
    type Reply = Self;
}

impl Handler<Request<Double>> for Doubler {
    type Result = Result<Double, RequestError>;

    fn handle(&mut self, Request(Double { number }): Request<Double>, _: &mut Self::Context) -> Self::Result {
        Ok(Double { number: number * 2 })
    }
}

impl Handler<Consumed> for Doubler {
    type Result = Result<(), RequestError>;

    fn handle(&mut self, _: Consumed, _: &mut Self::Context) -> Self::Result {
        Ok(())
    }
}

/// The process that the test below starts: as a test it does nothing.
#[test]
fn node_with_a_doubler() {
    if let Ok(config) = std::env::var(CONFIG) {
        let doubler = Extension::new("doubler", |_: NodeHandle, _: NoSettings| Doubler);
        let doubler = doubler.answers::<Double>(Reach::Clients).needs::<Double>(Role::Read, "numbers");
        let words = ["cartwheel", "serve", "--config", &config, "--bootstrap"].map(OsString::from);
        let code = cartwheel_cli::run_with(words, vec![doubler.consumes(|_| "numbers".to_owned()).build()]);
        assert_eq!(code, std::process::ExitCode::SUCCESS);
    }
}

#[tokio::test]
async fn an_extension_is_asked_with_json_under_its_role_and_shows_its_lag() {
    let planned = Cluster::planned_of(1);
    let (dir, endpoint) = (planned.data.path().display(), planned.endpoint(1));
    run(&["cluster", "init", "--tls", "--dir", &dir.to_string(), "--data", &format!("{dir}/stores"), &endpoint])
        .await
        .ok();
    let mut node = Command::new(std::env::current_exe().unwrap());
    node.args(["--exact", "asked_extension::node_with_a_doubler"]).env(CONFIG, format!("{dir}/node-1/cartwheel.toml"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CARTWHEEL_")) {
        node.env_remove(name);
    }
    let _node =
        node.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let admin_dir = format!("{dir}/admin");
    let tls = Tls::from_directory(&admin_dir).unwrap();
    let admin = eventually(async || Client::builder().endpoints([&endpoint]).tls(tls.clone()).build().await.ok()).await;

    let cli = async |words: &[&str]| run(&[words, &["--endpoint", &endpoint, "--tls", &admin_dir]].concat()).await;
    assert_eq!(cli(&["ask", "doubler", "Double", r#"{"number": 21}"#]).await.json()["number"], 42);
    assert!(cli(&["ask", "doubler", "Double"]).await.stderr.contains("missing field `number`"));
    assert!(cli(&["ask", "doubler", "Triple"]).await.stderr.contains("ask one of Double"));
    assert!(cli(&["status"]).await.stdout.contains("node-1 doubler: lag "));
    let metrics = String::from_utf8(send(&tls, &address_of(&endpoint), "GET /metrics", &[], b"").await.body).unwrap();
    assert!(metrics.contains(r#"cartwheel_extension_lag_seconds{node="node-1",extension="doubler"}"#), "{metrics}");

    let anonymous = Tls::from_pem(&std::fs::read(format!("{dir}/ca/ca.crt")).unwrap(), None).unwrap();
    let ask = AskExtension { extension: "doubler".into(), request: "Double".into(), json: r#"{"number":1}"#.into() };
    for (user, may_ask) in [("numbers", true), ("letters", false)] {
        let grants = vec![Grant { bucket: user.to_owned(), role: Role::Read }];
        let add = UserEdit::Add { password: Some(Password(PASSWORD.to_owned())), grants };
        admin.change_user(user, add).await.unwrap();
        let login = || Client::builder().endpoints([&endpoint]).tls(anonymous.clone()).login(user, PASSWORD);
        match eventually(async || login().build().await.ok()).await.ask(&ask).await {
            Ok(reply) => assert!(may_ask && reply == r#"{"number":2}"#, "{user}: {reply}"),
            Err(error) => {
                assert!(!may_ask && matches!(error.refusal(), Some(RequestError::Forbidden { .. })), "{error}")
            }
        }
    }
}
