//! Streams, ingestion and the drop of slices.

use cartwheel::layout::Phase;
use cartwheel::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel_client::NodeId;
use cartwheel_simulation::{Simulation, millis, secs};

use crate::cases::bulk_transfers;
use crate::seeds::seeds;

#[test]
fn a_table_replaces_no_newer_write() {
    for seed in seeds() {
        bulk_transfers::beside_writes(seed).run().assert_clean();
    }
}

#[test]
fn exchanges_bring_the_writes_that_the_source_of_a_stream_lacks() {
    for seed in seeds() {
        bulk_transfers::from_diverged_owners(seed).run().assert_clean();
    }
}

#[test]
fn a_slice_is_dropped_only_after_its_last_copies_are_handed_off() {
    for seed in seeds() {
        bulk_transfers::from_an_owner_with_the_only_copy(seed).run().assert_clean();
    }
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
