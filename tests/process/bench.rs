//! `bench` measures, and its figures have the names that scripts look for.

use serde_json::Value;

use crate::cluster::Cluster;
use crate::command::run;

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
