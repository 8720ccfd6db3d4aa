//! `bench` measures, and its figures have the names that scripts look for.

use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::cluster::Cluster;
use crate::command::{program, run};

const SMALL: [&str; 8] = ["--seconds", "1", "--keys", "200", "--connections", "4", "--depth", "2"];

#[tokio::test]
async fn every_bench_workload_runs_without_errors_and_reports_its_figures() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let bench = async |words: &[&str]| {
        let on = ["bench", "-o", "json", "--endpoint", &endpoints];
        run(&[&on[..], &SMALL, words].concat()).await.json()
    };
    for workload in ["put", "get", "mixed"] {
        let report = bench(&["--workload", workload]).await;
        assert_eq!(report["errors"], 0, "{report}");
        assert_eq!(report["durability"], "synced");
        assert_ne!(report["file_system"], "");
        assert_figures(&report);
    }
    for workload in ["counter", "map", "transaction", "query", "scan"] {
        let report = bench(&["--workload", workload, "--threads", "2"]).await;
        assert!(report["operations"].as_u64() > report["errors"].as_u64() && report["threads"] == 2, "{report}");
        // Transactions may conflict.
        assert!(report["errors"] == 0 || workload == "transaction", "{report}");
        assert_eq!(report["each_second"].as_array().unwrap().len(), 1);
        assert_eq!(report["each_second"][0]["operations"], report["operations"]);
        assert_eq!(report["node_versions"][0], report["version"]);
    }
    for workload in ["put", "mixed"] {
        let report = bench(&["--workload", workload, "--zipf", "0.99"]).await;
        assert_eq!((&report["errors"], &report["zipf"]), (&0.into(), &0.99.into()));
    }
    run(&["put", "default", "mine", "1", "--endpoint", &endpoints]).await.ok();
    bench(&["--workload", "put", "--bucket", "default"]).await;
    assert_no_run_left_anything(&endpoints).await;
    let report = bench(&["--workload", "get", "--rate", "100"]).await;
    assert_figures(&report);
    let rate = report["operations_per_second"].as_f64().unwrap();
    assert!((50.0..=110.0).contains(&rate), "{report}");
}

#[tokio::test]
async fn the_workloads_of_ycsb_share_the_keys_of_one_name() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let folder = tempfile::TempDir::new().unwrap();
    let log = folder.path().join("latencies.hlog");
    let log = log.to_str().unwrap();
    let on = ["bench", "-o", "json", "--endpoint", &endpoints];
    let mut inserted = 0;
    for workload in ["a", "b", "c", "d", "e", "f"] {
        let named = ["--ycsb", workload, "--names", "ycsb", "--histogram-log", log];
        let report = run(&[&on[..], &SMALL, &named].concat()).await.json();
        assert_eq!(report["errors"], 0, "{report}");
        assert_figures(&report);
        let inserts = &report["by_operation"]["insert"]["operations"];
        inserted += inserts.as_u64().unwrap_or_default();
        let text = std::fs::read_to_string(log).unwrap();
        let intervals = text.lines().filter(|line| line.starts_with(char::is_numeric));
        assert!(intervals.count() > 0, "{text}");
    }
    let list = ["list", "cartwheel-bench", "--endpoint", &endpoints];
    let keys = run(&list).await.ok().lines().count();
    assert_eq!(keys as u64, 200 + inserted);
}

#[tokio::test]
async fn a_run_without_a_success_fails_and_ctrl_c_prints_the_figures_so_far() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let on = ["bench", "-o", "json", "--endpoint", &endpoints];
    let refused = run(&[&on[..], &SMALL, &["--workload", "counter", "--bucket", "default"]].concat()).await;
    let report: Value = serde_json::from_str(refused.stdout.lines().next().unwrap()).unwrap();
    assert!(refused.code == Some(3) && report["p99_ms"].is_null() && report["errors"].as_u64() > Some(0), "{report}");

    let mut endless = program();
    endless.args([&on[..], &SMALL[2..], &["--workload", "put", "--seconds", "600"]].concat());
    let mut child = endless.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    while !notes.next_line().await.unwrap().unwrap().contains("put for") {}
    kill(Pid::from_raw(child.id().unwrap().cast_signed()), Signal::SIGINT).unwrap();
    let ended = child.wait_with_output().await.unwrap();
    let report: Value = serde_json::from_slice(&ended.stdout).unwrap();
    assert!(ended.status.code() == Some(130) && report["is_interrupted"] == true, "{report}");
    assert!(!run(&["bucket", "list", "--endpoint", &endpoints]).await.ok().contains("cartwheel-bench"));
}

async fn assert_no_run_left_anything(endpoints: &str) {
    assert_eq!(run(&["list", "default", "--endpoint", endpoints]).await.ok(), "mine\n");
    let buckets = run(&["bucket", "list", "--endpoint", endpoints]).await.ok();
    assert!(!buckets.contains("cartwheel-bench"), "{buckets}");
}

fn assert_figures(report: &Value) {
    for name in [
        "operations_per_second",
        "p50_ms",
        "p99_ms",
        "p999_ms",
        "p9999_ms",
        "client_cpu_us_per_op",
        "server_cpu_us_per_op",
    ] {
        assert!(report[name].as_f64().is_some_and(|figure| figure > 0.0), "{name}: {report}");
    }
    assert!(report["errors_by_kind"].is_object(), "{report}");
}
