//! Cold copies of data directories that run beside their original.

use cartwheel::cluster::VOTE_KEY;
use cartwheel::gossip::membership::MemberList;
use cartwheel::ring::layout::LayoutState;
use cartwheel_storage::OfflineStore;
use tokio::process::Command;

use crate::backup::{delete_all, keys, put_all};
use crate::cluster::Cluster;
use crate::command::{Ended, run};
use crate::secure::eventually;
use crate::writer::assert_all_found;

async fn reidentify(cluster: &Cluster, node: u16) -> Ended {
    run(&["cluster", "reidentify", "--config", cluster.config(node).to_str().unwrap()]).await
}

/// The number of the original's addresses in the metadata of a copy.
fn known_addresses(copy: &Cluster, node: u16, original: &Cluster) -> usize {
    let store = OfflineStore::open(&copy.data_dir(node)).unwrap();
    let entries = [MemberList::KEY, LayoutState::KEY, VOTE_KEY].map(|key| store.metadata(key).unwrap());
    let text: String = entries.iter().flatten().map(|entry| String::from_utf8_lossy(entry)).collect();
    let addresses = (1..=4).flat_map(|node| [original.endpoint(node), original.bridge(node)]);
    addresses.filter(|address| text.contains(address)).count()
}

async fn start_all(cluster: &mut Cluster) {
    (1..=4).for_each(|node| cluster.start_node(node));
    for node in 1..=4 {
        cluster.serves(node).await;
        let client = cluster.client_of(node).await;
        eventually(async || {
            let peers = client.status().await.ok()?.peers;
            (peers.iter().filter(|peer| peer.links_up == peer.links).count() == 3).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_reidentified_copy_knows_no_address_of_the_original_and_its_deletes_stay_in_the_copy() {
    let (mut original, mut copy, keys) = (Cluster::planned(), Cluster::planned(), keys("key", 20));
    // Node 4 is in no other node's configuration, so the others know its address from their stores alone.
    original.plan_new_node();
    copy.plan_new_node();
    start_all(&mut original).await;
    let endpoint = original.endpoint(1);
    for words in [&["cluster", "join", "4"][..], &["cluster", "commit", "--wait"]] {
        let words = [words, &["--endpoint", &endpoint]].concat();
        eventually(async || run(&words).await.code.filter(|code| *code == 0)).await;
    }
    put_all(&original.client().await.bucket("default"), &keys).await;
    assert!(reidentify(&original, 1).await.failed(3).contains("already open"));
    original.kill_all().await;
    assert!(reidentify(&original, 1).await.failed(3).contains("needs a new cluster.id"));
    for node in 1..=4 {
        let paths = [original.data_dir(node), copy.data_dir(node)];
        assert!(Command::new("cp").arg("-a").args(paths).status().await.unwrap().success());
        assert_eq!(known_addresses(&copy, node, &original), 8);
        reidentify(&copy, node).await.ok();
        assert_eq!(known_addresses(&copy, node, &original), 0);
    }
    tokio::join!(start_all(&mut original), start_all(&mut copy));
    let client = copy.client().await;
    assert_all_found(&client, 3, &keys).await;
    delete_all(&client.bucket("default"), &keys).await;
    run(&["repair", "now", "--wait", "--endpoint", &copy.endpoint(1)]).await.ok();
    assert_all_found(&original.client().await, 3, &keys).await;
}
