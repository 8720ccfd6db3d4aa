//! The client that grows a single node to three, and later works on the old copy of that node.

use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, StagedChange};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use tokio::time::timeout;

use super::cluster::{ClientResult, Cluster};
use super::layout_commands::change_member;
use crate::dice::Dice;
use crate::history::TypedBucket;
use crate::progress::OldCopy;
use crate::time::{millis, secs};

/// The name of the client's host.
pub const CLIENT_OF_COPY: &str = "client-of-copy";

const LOOK_EVERY: Duration = millis(100);

/// A value that no recorded client writes, so that the checker refuses every read of it.
const VALUE_OF_COPY: &str = "-1";

/// Nothing that this client does on the copy is recorded: none of it may ever reach the cluster.
pub async fn use_old_copy(cluster: Cluster) -> ClientResult {
    let mut dice = cluster.dice();
    if cluster.progress.old_copy.get() == OldCopy::Growing {
        cluster.until(millis(dice.between(2_000, 6_000))).await;
        grow(&cluster, &mut dice).await;
        cluster.progress.old_copy.set(OldCopy::Grown);
    }
    loop {
        match cluster.progress.old_copy.get() {
            OldCopy::Over => return Ok(()),
            OldCopy::Alone { has_seeds } => _ = timeout(secs(3), visit(&cluster, has_seeds, &mut dice)).await,
            OldCopy::Growing | OldCopy::Grown | OldCopy::Exposed => {}
        }
        cluster.sleep(LOOK_EVERY).await;
    }
}

async fn grow(cluster: &Cluster, dice: &mut Dice) {
    if dice.one_in(2) {
        // Both nodes then join in one layout change.
        let change = MemberChange { node: NodeId(3), state: MemberState::Active };
        let client = cluster.library_client(vec![1], 4, None).await;
        cluster.command("command: join", "", client.change_member(change).await);
    }
    for node in [2, 3] {
        change_member(cluster, NodeId(node), MemberState::Active).await;
    }
}

async fn visit(cluster: &Cluster, has_seeds: bool, dice: &mut Dice) {
    let client = cluster.library_client(vec![1], 0, None).await;
    let registers = client.bucket(TypedBucket::Registers.name());
    let keys: Vec<String> = cluster.history.borrow().register_calls.iter().map(|call| call.key.clone()).collect();
    for key in keys.iter().rev().take(8) {
        let is_written = registers.put(key, VALUE_OF_COPY).no_expiry().timeout(millis(200)).await.is_ok();
        let is_read = registers.get(key).timeout(millis(200)).await.is_ok();
        if is_written {
            cluster.happened("a register that an old copy has written");
        }
        if has_seeds && (is_written || is_read) {
            return cluster.fail(format!("the old copy serves {key} before it has heard from a seed"));
        }
    }
    if let Err(error) = commit(&client, dice).await {
        cluster.note(&format!("the old copy commits nothing: {error}"));
    }
}

async fn commit(client: &Client, dice: &mut Dice) -> Result<(), cartwheel_client::Error> {
    match dice.below(6) {
        0 => _ = client.create_bucket(Bucket { name: "of-copy".to_owned(), ..Bucket::default_bucket(1) }).await?,
        1 => _ = client.cancel_layout().await?,
        2 => {
            client.change_member(MemberChange { node: NodeId(2), state: MemberState::Active }).await?;
            client.force_layout().await?;
        }
        3 => {
            client.stage_layout(StagedChange::Capacity { node: NodeId(1), capacity: *dice.pick(&[2, 3]) }).await?;
            client.force_layout().await?;
        }
        _ => {}
    }
    Ok(())
}
