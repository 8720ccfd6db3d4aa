//! Client of a cluster, with connections shared by all its clones.

use std::sync::Arc;
use std::time::Duration;
use std::time::{SystemTime, UNIX_EPOCH};

use cartwheel_wire::bucket::Bucket as BucketPolicy;
use cartwheel_wire::layout::EpochRecord;
use cartwheel_wire::message::Message;
use cartwheel_wire::message::client::ClusterUpgrade;
use cartwheel_wire::message::client::{AcceptDataLoss, Erase, Erasure};
use cartwheel_wire::message::client::{
    BucketChange, BucketCreate, BucketEdit, BucketList, BucketSize, BucketSizes, BucketUpdate, Cluster,
    ClusterDescription, Counters, CountersDescription, Hints, HintsDescription, Jobs, JobsChange, LayoutCancel,
    LayoutCommit, LayoutHistory, LayoutPlan, LayoutStage, MemberChange, PlannedLayout, Repair, RepairDescription,
    RepairNow, RequestError, Ring, RingDescription, StagedChange, Status, StatusDescription, UserChange,
    UserDescription, UserEdit, UserList,
};
use cartwheel_wire::node::{ClusterId, NodeId};
use cartwheel_wire::version::RequestId;

use crate::bucket::Bucket;
use crate::builder::ClientBuilder;
use crate::error::Error;
use crate::request_counts::RequestCounts;
use crate::settings::Settings;
use crate::shared::Shared;
use crate::{JobChange, JobKind, JobsDescription};

/// A client of one cluster. Clones share its connections, which close when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Client(Arc<Shared>);

impl Client {
    /// Creates a builder.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::new()
    }

    /// Connects to the cluster of a URL, such as `cartwheel://10.0.0.1,10.0.0.2`: see [`ClientBuilder::url`].
    pub async fn from_url(url: &str) -> Result<Self, Error> {
        Self::builder().url(url)?.build().await
    }

    /// Connects to the URL in the environment variable `CARTWHEEL_URL`, or to `cartwheel://127.0.0.1` if that is unset.
    pub async fn from_env() -> Result<Self, Error> {
        let url = std::env::var_os("CARTWHEEL_URL").unwrap_or_else(|| "cartwheel://127.0.0.1".into());
        Self::from_url(&url.to_string_lossy()).await
    }

    pub(crate) async fn open(settings: Settings, follows_layout: bool) -> Result<Self, Error> {
        Ok(Self(Arc::new(Shared::open(settings, follows_layout).await?)))
    }

    /// The id of the cluster, which never changes. Pass it to [`ClientBuilder::cluster`] for further clients.
    pub fn cluster_id(&self) -> ClusterId {
        // A client exists only after a handshake, which has set the id.
        self.0.exchange().settings.handshake.cluster.get().copied().unwrap_or(ClusterId(0))
    }

    /// Returns the numbers of requests, hedges and pings since the client was built.
    pub fn request_counts(&self) -> RequestCounts {
        self.0.exchange().settings.counters.read()
    }

    /// Returns a bucket by name.
    pub fn bucket(&self, name: &str) -> Bucket {
        Bucket::new(self.clone(), name)
    }

    /// Creates a bucket; a majority of the members must be up. The nodes choose the bucket's id. Creating a bucket that
    /// exists with the same policy succeeds.
    pub async fn create_bucket(&self, policy: BucketPolicy) -> Result<BucketPolicy, Error> {
        Ok(self.ask(&BucketCreate { bucket: policy, request: self.command_id() }).await?.bucket)
    }

    /// Lists all buckets.
    pub async fn buckets(&self) -> Result<Vec<BucketPolicy>, Error> {
        let buckets = self.0.exchange().ask(&BucketList::ALL, self.0.time(None)).await?.into_iter();
        Ok(buckets.map(|description| description.bucket).collect())
    }

    /// Changes the policy of a bucket, and returns the new policy. A majority of the members must be up.
    pub async fn update_bucket(&self, name: &str, update: BucketUpdate) -> Result<BucketPolicy, Error> {
        named(self.change_bucket(name, BucketEdit::Update(update)).await?, name)
    }

    /// Deletes all keys of a bucket at once, and returns its policy with its new id. Every member must be up, or a
    /// majority for a linearizable bucket.
    pub async fn truncate_bucket(&self, name: &str) -> Result<BucketPolicy, Error> {
        named(self.change_bucket(name, BucketEdit::Truncate).await?, name)
    }

    /// Like [`Self::truncate_bucket`], with only a majority up. A member that is cut off loses the puts that it
    /// acknowledges until it hears of the truncation.
    pub async fn force_truncate_bucket(&self, name: &str) -> Result<BucketPolicy, Error> {
        named(self.send_change(name, BucketEdit::Truncate, true).await?, name)
    }

    /// Like [`Self::delete_bucket`], with only a majority up, and with the risk of [`Self::force_truncate_bucket`].
    pub async fn force_delete_bucket(&self, name: &str) -> Result<(), Error> {
        self.send_change(name, BucketEdit::Delete, true).await.map(drop)
    }

    /// Deletes a bucket with all its keys, with the same members up as for a truncation. `default` can't be deleted.
    /// The nodes keep a bucket with a history for its retention, as `@deleted.NAME.ID`; deleting that name purges it.
    pub async fn delete_bucket(&self, name: &str) -> Result<(), Error> {
        self.change_bucket(name, BucketEdit::Delete).await.map(drop)
    }

    /// Makes the future versions and fencing tokens of a linearizable bucket exceed all that any bucket or cluster has
    /// issued so far, if the clocks are right. Call it before you copy keys into the bucket.
    pub async fn raise_versions(&self, name: &str) -> Result<(), Error> {
        self.change_bucket(name, BucketEdit::RaiseVersions).await.map(drop)
    }

    async fn change_bucket(&self, name: &str, change: BucketEdit) -> Result<Vec<BucketPolicy>, Error> {
        self.send_change(name, change, false).await
    }

    async fn send_change(&self, name: &str, change: BucketEdit, force: bool) -> Result<Vec<BucketPolicy>, Error> {
        let (name, request) = (name.to_owned(), self.command_id());
        let buckets = self.ask(&BucketChange { name, id: None, change, force, request }).await?.into_iter();
        Ok(buckets.map(|description| description.bucket).collect())
    }

    /// Serves the linearizable keys again of which a majority of the owners has lost its data. Their acknowledged writes may
    /// be missing, so a lock that is held may be granted again.
    pub async fn accept_data_loss(&self) -> Result<ClusterDescription, Error> {
        self.ask(&AcceptDataLoss { request: self.command_id() }).await
    }

    /// Returns the number of keys and bytes in each bucket, counting one replica of each key.
    pub async fn bucket_sizes(&self) -> Result<Vec<BucketSize>, Error> {
        self.ask(&BucketSizes {}).await
    }

    /// Returns the status of one of the nodes. For a specific node, build a client with only that node's endpoint.
    pub async fn status(&self) -> Result<StatusDescription, Error> {
        self.ask(&Status {}).await
    }

    /// Returns the hints that one of the nodes keeps for other owners.
    pub async fn hints(&self) -> Result<HintsDescription, Error> {
        self.ask(&Hints {}).await
    }

    /// Returns one node's counters, which start at zero when that node starts.
    pub async fn counters(&self) -> Result<CountersDescription, Error> {
        self.ask(&Counters {}).await
    }

    /// Returns the state of anti-entropy on one of the nodes.
    pub async fn repair(&self) -> Result<RepairDescription, Error> {
        self.ask(&Repair {}).await
    }

    /// Makes one node start an anti-entropy exchange with each of its peers.
    pub async fn repair_now(&self) -> Result<RepairDescription, Error> {
        self.ask(&RepairNow {}).await
    }

    /// Returns the background jobs of one of the nodes.
    pub async fn jobs(&self) -> Result<JobsDescription, Error> {
        self.ask(&Jobs {}).await
    }

    /// Pauses, resumes or throttles a kind of job on all nodes. The change survives restarts, and applies to nodes that
    /// join later. A majority of the members must be up.
    pub async fn change_jobs(&self, kind: JobKind, change: JobChange) -> Result<JobsDescription, Error> {
        self.ask(&JobsChange { kind, change, request: self.command_id() }).await
    }

    /// Makes every node remove from its files the values that were deleted or replaced until now, and returns at once.
    /// A node has done so once its [`JobsDescription::erased_before_ms`] reaches the returned time. A majority of the
    /// members must be up.
    pub async fn erase(&self) -> Result<Erasure, Error> {
        self.ask(&Erase { request: self.command_id() }).await
    }

    /// Lists all users; none in a cluster without TLS.
    pub async fn users(&self) -> Result<Vec<UserDescription>, Error> {
        self.ask(&UserList {}).await
    }

    /// Adds, changes or deletes a user, and returns all users. A majority of the members must be up.
    pub async fn change_user(&self, name: &str, change: UserEdit) -> Result<Vec<UserDescription>, Error> {
        self.ask(&UserChange { name: name.to_owned(), change, request: self.command_id() }).await
    }

    /// Returns the members and the owners of the partitions, as seen by the node that replies.
    pub async fn ring(&self) -> Result<RingDescription, Error> {
        self.ask(&Ring {}).await
    }

    /// Returns the members and the progress of a layout change, as seen by the node that replies.
    pub async fn cluster(&self) -> Result<ClusterDescription, Error> {
        self.ask(&Cluster {}).await
    }

    /// Activates the newest protocol version, once every node speaks it. No node can be rolled back afterwards.
    pub async fn upgrade_cluster(&self) -> Result<ClusterDescription, Error> {
        self.ask(&ClusterUpgrade {}).await
    }

    /// Stages a join or a decommission for the next layout, or force-removes a member at once.
    pub async fn change_member(&self, change: MemberChange) -> Result<ClusterDescription, Error> {
        self.ask(&change).await
    }

    /// Stages a change for the next layout. Returns the updated member list.
    pub async fn stage_layout(&self, change: StagedChange) -> Result<ClusterDescription, Error> {
        self.ask(&LayoutStage { change }).await
    }

    /// Returns the last layout changes, the oldest first.
    pub async fn layout_history(&self) -> Result<Vec<EpochRecord>, Error> {
        self.ask(&LayoutHistory {}).await
    }

    /// Previews the rebalance that a commit would start.
    pub async fn plan_layout(&self) -> Result<PlannedLayout, Error> {
        self.ask(&LayoutPlan { force: false }).await
    }

    /// Previews the rebalance that [`force_layout`](Self::force_layout) would start.
    pub async fn plan_forced_layout(&self) -> Result<PlannedLayout, Error> {
        self.ask(&LayoutPlan { force: true }).await
    }

    /// Commits the next layout even if a node that gains partitions is down, unreachable or short of disk space.
    pub async fn force_layout(&self) -> Result<PlannedLayout, Error> {
        let (without, force) = (Vec::new(), true);
        self.ask(&LayoutCommit { without, force }).await
    }

    /// Cancels the running layout change: the old owners keep the data. Cancelling is refused once reads may have
    /// switched to the new owners, and without a majority of the old members.
    pub async fn cancel_layout(&self) -> Result<ClusterDescription, Error> {
        self.ask(&LayoutCancel { request: self.command_id() }).await
    }

    /// Commits the next layout, which starts a rebalance. The commit is refused if a node that gains partitions is
    /// down, unreachable for a peer, or short of disk space.
    pub async fn commit_layout(&self) -> Result<PlannedLayout, Error> {
        self.ask(&LayoutCommit::default()).await
    }

    /// Commits a layout without permanently lost members, when the remaining members are not a majority. Writes that
    /// only the lost members have are lost.
    pub async fn commit_layout_without(&self, lost: Vec<NodeId>) -> Result<PlannedLayout, Error> {
        let (without, force) = (lost, false);
        self.ask(&LayoutCommit { without, force }).await
    }

    /// Sends any message, such as an extension's, to one of the nodes. The message may be retried, so its handler must
    /// be idempotent.
    pub async fn ask<M: Message>(&self, message: &M) -> Result<M::Reply, Error> {
        self.0.exchange().ask(message, self.0.time(None)).await
    }

    /// Like [`ask`](Self::ask), for a request on which the node may work for `extra` time beyond the client's timeouts.
    pub async fn ask_with_extra_time<M: Message>(&self, message: &M, extra: Duration) -> Result<M::Reply, Error> {
        self.0.exchange().ask(message, self.0.time(None).waiting(extra)).await
    }

    /// A random id by which the nodes recognize the retries of a command. It is not zero, and has 53 bits to fit JSON.
    fn command_id(&self) -> u64 {
        (u128::from_be_bytes(self.new_request_id().0) as u64 >> 11).max(1)
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0
    }

    /// An estimate of the cluster time, by which values expire; `None` until a node with a verified time was connected.
    pub fn cluster_time(&self) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_millis(self.0.exchange().clock().time_ms()?))
    }

    /// Draws a new unique id for a write: see [`Put::request_id`](crate::Put::request_id).
    pub fn new_request_id(&self) -> RequestId {
        self.0.exchange().settings.entropy.request_id()
    }
}

/// The bucket with this name, or the error that a node gives for an unknown bucket.
fn named(buckets: Vec<BucketPolicy>, name: &str) -> Result<BucketPolicy, Error> {
    let found = buckets.into_iter().find(|bucket| bucket.name == name);
    found.ok_or_else(|| Error::Refused {
        refusal: RequestError::UnknownBucket { name: name.to_owned() },
        attempts: Vec::new(),
    })
}
