//! Nodes of two protocol versions. `scripts/test-next-version` does the same with a second build.

use std::time::Duration;

use cartwheel::message::client::{BucketCreate, MetadataExport, RequestError};
use cartwheel::message::hello::{Hello, VersionRange, Welcome};
use cartwheel::message::{Message, decode, encode_as};
use cartwheel_client::{BucketPolicy, Client, ClusterDescription};

use crate::cluster::{Cluster, with_nodes, with_versions};
use crate::raw::{Raw, hello};

const OLD: VersionRange = VersionRange { min: 1, max: 3 };
const OF_RELEASE_1_1: VersionRange = VersionRange { min: 1, max: 2 };
const OF_RELEASE_1_0: VersionRange = VersionRange { min: 1, max: 1 };

/// A client of a node that has heard the versions of all nodes.
async fn informed(cluster: &Cluster, at: usize) -> Client {
    let client = cluster.client(&[at]).await;
    let lacks_one = |described: ClusterDescription| described.members.iter().any(|member| member.versions.is_none());
    while lacks_one(client.cluster().await.unwrap()) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    client
}

#[test]
fn an_upgrade_is_refused_through_any_node_while_one_node_is_old() {
    with_versions(&[4, 4, 3], async |cluster| {
        for at in [0, 2] {
            let client = informed(&cluster, at).await;
            let error = client.upgrade_cluster().await.unwrap_err().to_string();
            assert!(error.contains("node-3 speaks only version 3"), "{error}");
            assert_eq!(client.cluster().await.unwrap().version, 3);
            client.bucket("default").replace("key", "value").w(3).await.unwrap();
        }
    });
}

#[test]
fn after_an_upgrade_an_old_node_is_refused_and_an_old_client_is_served() {
    with_versions(&[4, 4, 4], async |cluster| {
        let client = informed(&cluster, 0).await;
        // The configuration has the founding version 1.
        assert_eq!(client.cluster().await.unwrap().version, 3);
        let error = Raw::with_hello_of_member(&cluster, 0, 3, OF_RELEASE_1_1).await.error().await;
        std::assert_matches!(error, RequestError::UnsupportedVersion { supported, .. } if supported.min == 3, "{error}");
        for _ in 0..2 {
            assert_eq!(client.upgrade_cluster().await.unwrap().version, 4);
        }
        let error = Raw::with_hello_of_member(&cluster, 0, 3, OLD).await.error().await;
        std::assert_matches!(error, RequestError::UnsupportedVersion { supported, .. } if supported.min == 4, "{error}");
        let mut old_client = Raw::connect(&cluster.nodes[0].client_address).await;
        old_client
            .ask(Hello::KIND, 1, encode_as(Hello::KIND, &Hello { versions: OF_RELEASE_1_0, ..hello(None) }))
            .await;
        let welcome: Welcome = decode(Hello::KIND, &old_client.answer().await.unwrap().body).unwrap();
        assert_eq!(welcome.version, 1);
        old_client.assert_alive().await;
        let error = cluster.refusal_of_stored_layout().await.to_string();
        assert!(error.starts_with("cluster version 4 is active"), "{error}");
    });
}

#[test]
fn a_program_that_would_back_up_too_few_settings_gets_no_metadata() {
    with_nodes(1, async |cluster| {
        let mut raw = Raw::connect(&cluster.nodes[0].client_address).await;
        raw.ask(Hello::KIND, 1, encode_as(Hello::KIND, &Hello { versions: OF_RELEASE_1_1, ..hello(None) })).await;
        raw.answer().await.unwrap();
        raw.ask(MetadataExport::KIND, 2, encode_as(MetadataExport::KIND, &MetadataExport {})).await;
        let error = raw.error().await;
        std::assert_matches!(error, RequestError::UnsupportedVersion { supported, .. } if supported.min == 4, "{error}");
        cluster.client(&[0]).await.ask(&MetadataExport {}).await.unwrap();
    });
}

#[test]
fn a_bucket_with_an_unknown_setting_is_refused_and_not_created() {
    with_nodes(1, async |cluster| {
        let bucket = BucketPolicy { name: "new".to_owned(), ..BucketPolicy::default_bucket(3) };
        let mut body = encode_as(BucketCreate::KIND, &BucketCreate { bucket, request: 0 }).to_vec();
        let at = body.windows(16).position(|name| name == b"stamp_on_arrival").unwrap();
        body[at..at + 16].copy_from_slice(b"of_a_new_version");
        let mut raw = Raw::greeted(&cluster).await;
        raw.ask(BucketCreate::KIND, 2, body.into()).await;
        let error = raw.error().await.to_string();
        assert!(error.contains("unknown field") && error.contains("bucket.of_a_new_version"), "{error}");
        assert_eq!(cluster.client(&[0]).await.buckets().await.unwrap().len(), 1);
    });
}
