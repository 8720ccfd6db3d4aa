//! What the commands answer to what can go wrong, in the words that scripts rely on.

use serde_json::json;
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::command::{Ended, program, run, run_with_input};
use crate::ports;

/// Exit code, command line, and what standard error says.
const CASES: &[(i32, &str, &str)] = &[
    (0, "put default a 1", ""),
    (0, "put default a 1 -w 3", ""),
    (0, "get default a -r 3", ""),
    (0, "put default a 1 --w 3", ""),
    (0, "get default a --r 3", ""),
    (1, "get default none", "not found: bucket \"default\" has no key \"none\""),
    (1, "delete default none", "not found"),
    (1, "explain default none", "not found"),
    (2, "get default", "required arguments"),
    (2, "get default a -r 0", "it must be one, quorum, all, local, each, or a whole number from 1 to 15"),
    (2, "list default --limit 0", "it must be a whole number from 1"),
    (2, "get default a --context abc", "not a context"),
    (2, "bench --keys 3", "too few for 50 workers"),
    (2, "bench --value-size 1048577", "values of 1048577 bytes are over the limit of 1048576"),
    (2, "get default a --endpoint http://127.0.0.1:7400", "is not host:port"),
    (2, "get default a --endpoint ::1:7400", "as in 127.0.0.1:7400 or [::1]:7400"),
    (3, "get nowhere a", "there is no bucket named \"nowhere\""),
    (3, "get default a -r 4", "r = 4 is outside 1 to 3"),
    (3, "put default a 2 --context AQID", "invalid context"),
    (3, "list default --cursor zzzz", "invalid cursor: 3 bytes are too few"),
    (3, "bucket create default --n 3 -w 3", "already exists with another policy: w is 2, requested 3"),
    (3, "bucket create odd --n 5", "n = 5 is outside 1 to 3"),
    (3, "bucket create odd --n 5", "the number of members, or 3 if there are fewer"),
    (3, "import default /no/such/place", "can't read /no/such/place"),
    (3, "put default endless --file /dev/zero", "/dev/zero is longer than 8388608 bytes, the maximum of any bucket"),
];

#[tokio::test]
async fn each_kind_of_failure_has_its_exit_code() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    let words = |line: &str| -> Vec<String> { line.split(' ').chain(on).map(str::to_owned).collect() };
    for &(code, line, what) in CASES {
        let words = words(line);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let ended = run(&words).await;
        assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
        assert!(ended.stderr.contains(what), "{line}: {}", ended.stderr);
    }
    concurrent_writers(&endpoints).await;
    large_values(&endpoints).await;
    absent_keys(&endpoints).await;
    content_types(&endpoints).await;
    the_port_for_nodes(&cluster.endpoint(1)).await;
}

async fn absent_keys(endpoints: &str) {
    let get = ["get", "default", "none", "--endpoint", endpoints, "-o"];
    let ended = run(&[&get[..], &["json"]].concat()).await;
    assert_eq!((ended.code, &*ended.stderr), (Some(1), ""), "{ended:?}");
    let json: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(json["values"], json!([]));
    let table = run(&[&get[..], &["table"]].concat()).await.failed(1);
    assert!(table.contains("not found"), "{table}");
    let explain = ["explain", "default", "none", "--endpoint", endpoints];
    let ended = run(&[&explain[..], &["-o", "json"]].concat()).await;
    assert_eq!((ended.code, &*ended.stderr), (Some(1), ""), "{ended:?}");
    let json: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(json["owners"].as_array().unwrap().len(), 3);
    let put = run(&[&explain[..], &["--put", ""]].concat()).await.ok();
    assert!(put.contains("minted the dot"), "{put}");
}

async fn content_types(endpoints: &str) {
    let on = ["--endpoint", endpoints];
    let put = ["put", "default", "typed", "{}", "--content-type"];
    run(&[&put[..], &["text/x"], &on].concat()).await.ok();
    run(&[&["put", "default", "typed", "plain"][..], &on].concat()).await.ok();
    let get = ["get", "default", "typed", "-o", "json"];
    let got = run(&[&get[..], &on].concat()).await.json();
    let pairs = got["values"].as_array().unwrap().iter().zip(got["content_types"].as_array().unwrap());
    for (value, content_type) in pairs {
        match value.as_str().unwrap() {
            "e30=" => assert_eq!(content_type, "text/x"),
            _ => assert!(content_type.is_null(), "{got}"),
        }
    }
    assert_eq!(got["content_types"].as_array().unwrap().len(), 2);
}

/// A node has a port for clients and, here, the next one for nodes.
async fn the_port_for_nodes(endpoint: &str) {
    let (host, port) = endpoint.rsplit_once(':').unwrap();
    let bridge = format!("{host}:{}", port.parse::<u16>().unwrap() + 1);
    let get = ["get", "default", "a", "--timeout", "1000", "--endpoint"];
    let error = run(&[&get[..], &[&bridge]].concat()).await.failed(3);
    let said = format!("this port is for nodes, clients use {endpoint}");
    assert!(error.contains(&said), "{error}");
}

#[tokio::test]
async fn too_few_owners_up_is_exit_code_3_with_their_count() {
    let mut cluster = Cluster::start().await;
    cluster.kill(2).await;
    cluster.kill(3).await;
    let endpoint = cluster.endpoint(1);
    for (command, value) in [("get", None), ("put", Some("v"))] {
        let words = [command, "default", "a", "--timeout", "1000", "--endpoint"];
        let words: Vec<&str> = words.into_iter().chain([&*endpoint]).chain(value).collect();
        let error = run(&words).await.failed(3);
        for said in ["2 required", "1 of 3 owners are up", "cartwheel status"] {
            assert!(error.contains(said), "{command}: {error}");
        }
        assert!(command == "put" || !error.contains("may have been applied"));
    }
    let health = run(&["health", "-o", "json", "--endpoint", &endpoint]).await;
    assert_eq!(health.code, Some(3), "{health:?}");
    let health: serde_json::Value = serde_json::from_str(&health.stdout).unwrap();
    assert_eq!(health["verdict"], "unavailable");
    assert_eq!(health["causes"][1]["message"], "node-2 is down");
    let members = run(&["cluster", "-o", "json", "--endpoint", &endpoint]).await.json();
    assert_eq!(members["members"][0]["is_up"], true);
    assert_eq!(members["members"][1]["is_up"], false, "without a wait for gossip");
    run(&["health", "--timeout", "200", "--endpoint", &cluster.endpoint(2)]).await.failed(4);
}

/// They are connected and say nothing, so that the request is sent and its outcome open.
#[tokio::test]
async fn a_timeout_is_exit_code_4_and_only_a_write_has_an_unknown_outcome() {
    let cluster = Cluster::start().await;
    let endpoint = cluster.endpoint(1);
    let on = ["--endpoint", &endpoint, "--timeout", "500"];
    let status = ["status", "-o", "json", "--endpoint", &endpoint];
    let members = run(&status).await.json();
    for member in &members.as_array().unwrap()[1..] {
        let id = member["status"]["process_id"].to_string();
        let stopped = Command::new("kill").args(["-STOP", &id]).status().await;
        assert!(stopped.unwrap().success());
    }
    let get = run(&[&["get", "default", "a"][..], &on].concat()).await;
    let put = run(&[&["put", "default", "a", "v"][..], &on].concat()).await;
    for (ended, in_doubt) in [(get, false), (put, true)] {
        let error = ended.failed(4);
        assert!(error.contains("cartwheel status"), "{error}");
        assert_eq!(error.contains("may have been applied"), in_doubt, "{error}");
    }
}

async fn concurrent_writers(endpoints: &str) {
    let on = ["--endpoint", endpoints];
    let words = |words: &[&'static str]| [words, &on].concat();
    run(&words(&["put", "default", "cart", "milk"])).await.ok();
    run_with_input(&words(&["put", "default", "cart"]), b"bread").await.ok();
    let both = run(&words(&["get", "default", "cart"])).await.ok();
    assert!(both.starts_with("--- sibling 1 of 2, "), "{both}");
    assert!(both.contains("milk") && both.contains("bread"), "{both}");
    let got = run(&words(&["get", "default", "cart", "-o", "json"])).await.json();
    assert_eq!(got["values"].as_array().unwrap().len(), 2);
    let context = got["context"].as_str().unwrap();
    let put = ["put", "default", "cart", "milk and bread", "--context", context];
    run(&[&put[..], &on].concat()).await.ok();
    assert_eq!(run(&words(&["get", "default", "cart"])).await.ok(), "milk and bread");
}

async fn large_values(endpoints: &str) {
    let put = ["put", "default", "large", "--endpoint", endpoints];
    run_with_input(&put, &[b'x'; 1024 * 1024]).await.ok();
    let refused = run_with_input(&put, &[b'x'; 1024 * 1024 + 1]).await.failed(3);
    assert!(refused.contains("a value of 1048577 bytes is over the limit of 1048576"), "{refused}");
}

#[tokio::test]
async fn an_unreachable_endpoint_is_exit_code_4_with_advice() {
    let endpoint = format!("127.0.0.1:{}", ports::block(1));
    let words = ["get", "default", "a", "--timeout", "2000", "--endpoint", &endpoint];
    let error = run(&words).await.failed(4);
    assert!(error.contains(&endpoint) && error.contains("cartwheel dev"), "{error}");
    let json = run(&[&words[..], &["-o", "json"]].concat()).await.failed(4);
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["error"]["kind"], json!("unreachable"));
}

#[tokio::test]
async fn an_empty_endpoints_variable_counts_as_unset() {
    // Both are refused before any node is asked.
    for (endpoints, what) in [("", "too few for 50 workers"), ("x", "is not host:port")] {
        let mut bench = program();
        bench.env("CARTWHEEL_ENDPOINTS", endpoints);
        let ended = bench.args(["bench", "--keys", "3"]).output().await;
        let error = Ended::from(ended.unwrap()).failed(2);
        assert!(error.contains(what), "{endpoints:?}: {error}");
    }
}
