//! The program of the Rust client's README, run against a cluster.

use tokio::process::Command;

use crate::cluster::Cluster;
use crate::command::Ended;

include!("../../clients/rust/examples/cart.rs");

/// Set in the child process, which runs the program instead of the test.
const CHILD: &str = "CARTWHEEL_README_CHILD";

const TEST: &str = "readme::the_rust_program_merges_siblings_and_adds_tea";

#[test]
fn the_rust_program_merges_siblings_and_adds_tea() {
    match std::env::var_os(CHILD) {
        Some(_) => main().unwrap(),
        None => run_in_a_child(),
    }
}

/// The program reads its environment and prints, so it needs a process. This test binary saves linking another one.
#[tokio::main(flavor = "current_thread")]
async fn run_in_a_child() {
    let cluster = Cluster::start().await;
    let carts = cluster.client().await.bucket("default");
    for sibling in [r#"["milk"]"#, r#"["eggs"]"#] {
        carts.put("cart:ada", sibling).await.unwrap();
    }
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", TEST, "--nocapture"]).env(CHILD, "1");
    child.env("CARTWHEEL_ENDPOINTS", cluster.endpoints());
    let printed = Ended::from(child.output().await.unwrap()).ok();
    assert!(printed.contains(r#"{"eggs", "milk", "tea"}"#), "{printed}");
    let cart = carts.get("cart:ada").await.unwrap();
    assert_eq!(cart.value().unwrap().unwrap(), r#"["eggs","milk","tea"]"#);
}
