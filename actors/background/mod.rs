//! Background jobs. Each job asks the scheduler before every step, so one throttle bounds the total load.
//!
//! | job | runs in | logic in |
//! |---|---|---|
//! | rebuild, rebalance | `transfer.rs`, `streams.rs`, `recovery.rs` | `src/transfer/`, `src/register/` |
//! | hints | `hint_store.rs` | `src/hints/` |
//! | cleanup | `cleanup.rs`, `deleted_buckets.rs` | `src/transfer/cleanup.rs` |
//! | repair | `anti_entropy.rs`, `catch_up.rs` | `src/repair/`, `src/register/catch_up.rs` |
//! | gc | `gc.rs`, `tombstones.rs`, `expiry.rs`, `trim.rs` | `src/gc/` |
//! | scrub | `scrub.rs` | `src/repair/scrub.rs` |
//! | compaction | `compaction.rs` | `src/background/compaction.rs` |

mod anti_entropy;
mod bucket_sizes;
mod catch_up;
mod cleanup;
mod compaction;
mod context;
mod dedup_backfill;
mod deleted_buckets;
mod deliveries;
mod exchange;
mod exchange_error;
mod expiry;
mod gc;
mod hint_store;
mod ingestion;
mod key_pulls;
mod local_indexes;
mod local_records;
mod record_pulls;
mod recovery;
mod release;
mod scheduler;
mod scrub;
mod slice_pages;
mod streams;
mod tombstones;
mod transfer;
mod trees;
mod trim;

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::message::client::BucketSizes;
use cartwheel::message::register::{DedupHistoryPull, OutcomePull, PromisesRaise};
use cartwheel::message::tree::{
    KeysPull, RecordsPull, SizesQuery, SizesShared, SliceClocksQuery, TreeChildren, TreeRoots,
};

use crate::bridge::Router;
use key_pulls::KeyPulls;
use record_pulls::RecordPulls;
use trees::Trees;

pub use anti_entropy::AntiEntropyActor;
pub use bucket_sizes::{partition_bytes, publish_sizes};
pub use catch_up::catch_up;
pub use cleanup::cleanup;
pub use compaction::compact;
pub use context::JobActor;
pub use context::{NodeContext, Published};
pub use dedup_backfill::backfill_dedup_histories;
pub use deleted_buckets::sweep_deleted_buckets;
pub use expiry::expire;
pub use gc::GcActor;
pub use hint_store::HintStoreActor;
pub use local_indexes::purge_local_removals;
pub use recovery::recover;
pub use release::release_slices;
pub use scheduler::{Permit, SchedulerActor, SchedulerHandle};
pub use scrub::scrub;
pub use tombstones::purge_tombstones;
pub use transfer::TransferActor;
pub use trim::trim;

/// Routes the requests that peers, backups and restores send to the jobs of this node.
pub fn routes(node: &Arc<NodeContext>, router: &mut Router) {
    node.route(router, async |node, roots: TreeRoots| Trees(&node).roots(roots).await);
    node.route(router, async |node, children: TreeChildren| Trees(&node).children(children.nodes).await);
    node.route(router, async |node, SliceClocksQuery {}| Trees(&node).slice_clocks().await);
    node.route(router, async |node, pull: RecordsPull| RecordPulls(&node).records_pull(pull).await);
    node.route(router, async |node, pull: KeysPull| KeyPulls(&node).keys_pull(pull).await);
    node.route(router, async |node, raise: PromisesRaise| recovery::Fences(&node).raise(raise).await);
    node.route(router, async |node, pull: DedupHistoryPull| dedup_backfill::page(&node, pull).await);
    node.route(router, async |node, pull: OutcomePull| dedup_backfill::outcome(&node, pull).await);
    node.route(router, async |node, BucketSizes {}| Ok(node.current_sizes().await));
    node.route(router, async |node, query: SizesQuery| node.local_sizes(query).await);
    node.route(router, async |node, SizesShared {}| {
        Ok(Vec::from_iter(BTreeMap::clone(&node.shards.meter.sizes.current())))
    });
    slice_pages::routes(node, router);
}
