//! Streams, ingestion and the drop of slices.

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel::ring::layout::Phase;
use cartwheel_client::NodeId;
use cartwheel_simulation::{Simulation, millis, secs};

use crate::cases::bulk_transfers;
use crate::seeds::assert_clean;

#[test]
fn an_ingested_table_does_not_overwrite_newer_writes() {
    assert_clean(bulk_transfers::ingestion_during_writes);
}

#[test]
fn anti_entropy_delivers_the_writes_that_a_transfer_source_lacks() {
    assert_clean(bulk_transfers::from_diverged_owners);
}

#[test]
fn cleanup_drops_a_slice_only_after_handing_off_its_last_replicas() {
    assert_clean(bulk_transfers::decommission_of_last_replica);
}

#[test]
fn a_layout_change_without_data_takes_under_two_seconds_on_five_nodes() {
    Simulation::from_seed(1)
        .named("a change without data")
        .nodes(4)
        .joining(1)
        .client("operator", |cluster| async move {
            cluster.until(secs(8)).await;
            let client = cluster.client_of([1], 4).await;
            let (client, node, state) = (client.unrecorded(), NodeId(5), MemberState::Active);
            client.change_member(MemberChange { node, state }).await?;
            let epoch = client.commit_layout().await?.epoch;
            cluster.sleep(millis(1900)).await;
            let views =
                client.cluster().await?.members.into_iter().map(|member| (member.view.epoch, member.view.phase));
            assert_eq!(views.collect::<Vec<_>>(), [(epoch, Phase::Stable); 5]);
            Ok(())
        })
        .run()
        .assert_clean();
}
