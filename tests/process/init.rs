//! The files of a new cluster.

use std::fs;

use crate::cluster::Cluster;
use crate::command::run;

#[tokio::test]
async fn nodes_start_with_the_files_of_init_which_never_replaces_one() {
    let mut cluster = Cluster::planned();
    let (dir, members) = (
        cluster.data.path().display().to_string(),
        cluster.endpoints(),
    );
    let init = async |members: &str| run(&["cluster", "init", "--dir", &dir, members]).await;
    assert!(init(&members).await.failed(3).contains("it exists"));
    (1..=3).for_each(|node| fs::remove_file(cluster.config(node)).unwrap());
    for wrong in [
        "127.0.0.1:7400,127.0.0.1:7401",
        "127.0.0.1:65535",
        "10.0.0.1:7400",
    ] {
        init(wrong).await.failed(2);
    }

    init(&members).await.ok();
    for node in 1..=3 {
        let data = cluster.data_dir(node).display().to_string();
        cluster.start_node_with(node, &["--data", &data]);
    }
    cluster.all_serve().await;
    run(&["repair", "now", "--wait", "--endpoint", &members])
        .await
        .ok();
}
