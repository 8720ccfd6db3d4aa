//! Client of a cluster, with connections shared by all its clones.

use std::sync::Arc;

use cartwheel::bucket::Bucket as BucketPolicy;
use cartwheel::layout::EpochRecord;
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketCreate, BucketList, Cluster, ClusterDescription, Counters, CountersDescription, Hints,
    HintsDescription, LayoutCancel, LayoutCommit, LayoutHistory, LayoutPlan, LayoutStage,
    MemberChange, PlannedLayout, Repair, RepairChange, RepairDescription, Ring, RingDescription,
    StagedChange, Status, StatusDescription, Transfers, TransfersDescription,
};
use cartwheel::node::NodeId;
use cartwheel::version::RequestId;

use crate::attempts::Effect;
use crate::bucket::Bucket;
use crate::builder::ClientBuilder;
use crate::error::Error;
use crate::settings::Settings;
use crate::shared::Shared;

/// A client of one cluster. Clones share its connections, which close when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Client(Arc<Shared>);

impl Client {
    /// Creates a builder.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::new()
    }

    /// Opens the connections and waits for the first one.
    pub(crate) async fn open(settings: Settings, follows_layout: bool) -> Result<Self, Error> {
        Ok(Self(Arc::new(
            Shared::open(settings, follows_layout).await?,
        )))
    }

    /// Returns a bucket by name.
    pub fn bucket(&self, name: &str) -> Bucket {
        Bucket::new(self.clone(), name)
    }

    /// Creates a bucket, for which every member must be up. The nodes mint its id.
    pub async fn create_bucket(&self, policy: BucketPolicy) -> Result<BucketPolicy, Error> {
        let message = BucketCreate { bucket: policy };
        // Creating a bucket that exists with the same policy succeeds, so a retry is safe.
        let exchange = self.0.exchange();
        let created = exchange.ask(&message, Effect::Write, self.0.time(None));
        Ok(created.await?.bucket)
    }

    /// Lists all buckets.
    pub async fn buckets(&self) -> Result<Vec<BucketPolicy>, Error> {
        let exchange = self.0.exchange();
        let listed = exchange.ask(&BucketList, Effect::Read, self.0.time(None));
        let buckets = listed.await?.into_iter();
        Ok(buckets.map(|description| description.bucket).collect())
    }

    /// Returns the status of one of the nodes. For a specific node, build a client with only its
    /// endpoint.
    pub async fn status(&self) -> Result<StatusDescription, Error> {
        let time = self.0.time(None);
        self.0.exchange().ask(&Status, Effect::Read, time).await
    }

    /// Returns the hints of one of the nodes: the writes that others have missed.
    pub async fn hints(&self) -> Result<HintsDescription, Error> {
        let time = self.0.time(None);
        self.0.exchange().ask(&Hints, Effect::Read, time).await
    }

    /// Returns what one of the nodes has counted since its start.
    pub async fn counters(&self) -> Result<CountersDescription, Error> {
        let time = self.0.time(None);
        self.0.exchange().ask(&Counters, Effect::Read, time).await
    }

    /// Returns the comparisons of one of the nodes with the other owners, after a change if there is one.
    pub async fn repair(&self, change: Option<RepairChange>) -> Result<RepairDescription, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        exchange.ask(&Repair { change }, Effect::Read, time).await
    }

    /// Returns the members and the owners of the partitions, as one of the nodes knows them.
    pub async fn ring(&self) -> Result<RingDescription, Error> {
        let time = self.0.time(None);
        self.0.exchange().ask(&Ring, Effect::Read, time).await
    }

    /// Returns the members and the progress of a change of the layout, as one of the nodes knows them, after a change of
    /// one member if there is one.
    pub async fn cluster(&self, change: Option<MemberChange>) -> Result<ClusterDescription, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        exchange.ask(&Cluster { change }, Effect::Read, time).await
    }

    /// Stages a change for the next layout. Returns the members afterwards.
    pub async fn stage_layout(&self, change: StagedChange) -> Result<ClusterDescription, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        let stage = LayoutStage { change };
        exchange.ask(&stage, Effect::Read, time).await
    }

    /// Returns the last changes of the layout, the oldest first.
    pub async fn layout_history(&self) -> Result<Vec<EpochRecord>, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        exchange.ask(&LayoutHistory, Effect::Read, time).await
    }

    /// Returns what one of the nodes copies in the open change of the layout.
    pub async fn transfers(&self) -> Result<TransfersDescription, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        exchange.ask(&Transfers, Effect::Read, time).await
    }

    /// Returns what the next layout would change.
    pub async fn plan_layout(&self) -> Result<PlannedLayout, Error> {
        let time = self.0.time(None);
        let plan = LayoutPlan { force: false };
        self.0.exchange().ask(&plan, Effect::Read, time).await
    }

    /// Returns what [`force_layout`](Self::force_layout) would change.
    pub async fn plan_forced_layout(&self) -> Result<PlannedLayout, Error> {
        let (plan, time) = (LayoutPlan { force: true }, self.0.time(None));
        self.0.exchange().ask(&plan, Effect::Read, time).await
    }

    /// Starts the next layout, although a node that gains partitions may be down, unreachable or short of disk space.
    pub async fn force_layout(&self) -> Result<PlannedLayout, Error> {
        let (without, force) = (Vec::new(), true);
        self.ask(&LayoutCommit { without, force }).await
    }

    /// Cancels the open change of the layout: the old owners keep the data. It is refused once reads may have turned to the
    /// new owners, and while fewer than half of the old members reply.
    pub async fn cancel_layout(&self) -> Result<ClusterDescription, Error> {
        self.ask(&LayoutCancel).await
    }

    /// Starts the next layout: the nodes move the data in the background. It is refused if a node that gains partitions is
    /// down, unreachable for a peer, or short of disk space.
    pub async fn commit_layout(&self) -> Result<PlannedLayout, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        let commit = LayoutCommit::default();
        exchange.ask(&commit, Effect::Write, time).await
    }

    /// Starts a layout without members that are lost for good, where no majority is left: the other members go on alone,
    /// and give up the writes that only the lost ones have.
    pub async fn commit_layout_without(&self, lost: Vec<NodeId>) -> Result<PlannedLayout, Error> {
        let time = self.0.time(None);
        let exchange = self.0.exchange();
        let commit = LayoutCommit {
            without: lost,
            force: false,
        };
        exchange.ask(&commit, Effect::Write, time).await
    }

    /// Sends a message of an extension to one of the nodes. It may be retried, so handling it twice must
    /// be safe.
    pub async fn ask<M: Message>(&self, message: &M) -> Result<M::Reply, Error> {
        let time = self.0.time(None);
        self.0.exchange().ask(message, Effect::Write, time).await
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0
    }

    /// Draws a new unique id for a write: see [`Put::request_id`](crate::Put::request_id).
    pub fn new_request_id(&self) -> RequestId {
        self.0.exchange().settings.entropy.request_id()
    }
}
