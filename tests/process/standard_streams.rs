//! Standard streams that are closed are errors; an empty input and a discarded output are none.

use crate::cluster::Cluster;
use crate::command::{Ended, redirected, run};

fn assert_closed(ended: Ended, stream: &str, case: &str) {
    let error = ended.failed(2);
    assert!(error.contains(stream), "{case}: {error}");
}

#[tokio::test]
async fn a_closed_standard_stream_is_an_error_and_dev_null_is_not() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.endpoints();
    let on = ["--endpoint", &endpoints];
    let put = [&["put", "default", "empty"], &on[..]].concat();
    // Open for both, as Python's `subprocess.DEVNULL` hands it over.
    for empty in ["</dev/null", "0<>/dev/null"] {
        redirected(&put, empty).await.ok();
    }
    assert_closed(redirected(&put, "<&-").await, "standard input is closed", "put");
    let get = ["get", "default", "empty"];
    for words in [
        &get[..],
        &["list", "default"],
        &["explain", "default", "empty"],
        &["export", "default", "-"],
        &["put", "default", "new", "value", "-o", "json"],
    ] {
        let words = [words, &on].concat();
        let closed = redirected(&words, ">&-").await;
        assert_closed(closed, "standard output is closed", words[0]);
        let changed = run(&[&["get", "default", "new"], &on[..]].concat()).await;
        changed.failed(1);
    }
    for discarded in [">/dev/null", "1<>/dev/null"] {
        redirected(&[&get, &on[..]].concat(), discarded).await.ok();
    }
    // It prints nothing.
    let put = [&["put", "default", "new", "value"], &on[..]].concat();
    redirected(&put, ">&-").await.ok();
}
