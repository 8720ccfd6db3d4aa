//! The handlers of the requests for background jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::anti_entropy::messages::{
    KeysPull, RecordsPull, SizesQuery, SizesShared, SliceClocksQuery, TreeChildren, TreeRoots,
};
use cartwheel::consensus::messages::register::{DedupHistoryPull, OutcomePull, PromisesRaise};
use cartwheel::message::client::BucketSizes;
use cartwheel::replica::messages::{BucketSurvey, LoadRecords};

use crate::anti_entropy::key_pulls::KeyPulls;
use crate::anti_entropy::record_pulls::RecordPulls;
use crate::anti_entropy::recovery;
use crate::anti_entropy::slice_pages;
use crate::anti_entropy::trees::Trees;
use crate::background::NodeContext;
use crate::bridge::Router;
use crate::consensus::dedup_backfill;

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
    node.route(router, async |node, survey: BucketSurvey| node.serve_survey(survey).await);
    node.route(router, async |node, records: LoadRecords| node.store_load(records).await);
    slice_pages::routes(node, router);
}
