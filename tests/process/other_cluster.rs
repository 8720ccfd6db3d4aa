//! A node of another cluster at the address of a member.

use cartwheel_client::{Client, ClusterId, RequestError};

use crate::cluster::Cluster;
use crate::command::run;
use crate::secure::{PASSWORD, Secure, eventually};

/// Starts the only node of a new cluster at this client address.
async fn stranger_at(endpoint: &str) -> (Cluster, ClusterId) {
    let mut other = Cluster::planned_of(1);
    let config = std::fs::read_to_string(other.config(1)).unwrap();
    // The same node id as that of the member, as for pods of the same name.
    std::fs::write(other.config(1), config.replace(&other.endpoint(1), endpoint)).unwrap();
    other.start_node_with(1, &["--bootstrap"]);
    let id = eventually(async || {
        let client = Client::builder().endpoints([endpoint]).build().await.ok()?;
        client.bucket("default").get("key").await.ok().map(|_| client.cluster_id())
    });
    (other, id.await)
}

#[tokio::test]
async fn clients_and_commands_take_a_node_of_another_cluster_for_a_member_that_is_down() {
    let mut cluster = Cluster::start().await;
    let (taken, endpoints) = (cluster.endpoint(1), cluster.endpoints());
    let of_all = cluster.client().await;
    let of_one = cluster.client_of(1).await;
    let own = of_all.cluster_id().to_string();
    cluster.kill(1).await;
    let (_stranger, other) = stranger_at(&taken).await;

    let error = of_one.bucket("default").put("key", "value").await.unwrap_err();
    let refusal = RequestError::WrongCluster { wanted: own.clone(), found: other.to_string() };
    assert_eq!(error.refusal(), Some(&refusal), "{error}");
    for key in 0..60 {
        of_all.bucket("default").put(format!("key-{key}"), "value").await.unwrap();
    }

    // The command connects to each member anew.
    let status = run(&["status", "-o", "json", "--endpoint", &cluster.endpoint(2)]).await.json();
    assert_eq!(status[0]["error"], format!("this is cluster {other}, not {own}"), "{status}");
    assert_eq!(status[1]["status"]["cluster"], own);

    let put = async |endpoints| run(&["put", "default", "k", "v", "--cluster", &own, "--endpoint", endpoints]).await;
    assert!(put(&taken).await.failed(3).contains(&refusal.to_string()));
    put(&endpoints).await.ok();
    assert_eq!(run(&["list", "default", "--endpoint", &taken]).await.ok(), "");
}

/// A refused login would end the user's locks and watches.
#[tokio::test]
async fn the_user_of_another_cluster_is_told_of_the_wrong_cluster_without_its_id() {
    let secure = Secure::start().await;
    let error = secure.builder(1).login("stranger", PASSWORD).cluster(ClusterId(7)).build().await.unwrap_err();
    let refusal = RequestError::WrongCluster { wanted: ClusterId(7).to_string(), found: "(hidden)".to_owned() };
    assert_eq!(error.refusal(), Some(&refusal), "{error}");
}
