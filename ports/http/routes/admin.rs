//! The admin API: the messages of docs/reference/ADMIN_MESSAGES.md as JSON.

use cartwheel::message::Message;
use cartwheel::message::client::{
    AcceptDataLoss, Cluster, ClusterUpgrade, Counters, Erase, Grant, Hints, Jobs, JobsChange, LayoutCancel,
    LayoutCommit, LayoutHistory, LayoutPlan, LayoutStage, MemberChange, PlannedLayout, Repair, RepairNow, Ring,
    SlowRequests, Status, UserChange, UserList,
};
use cartwheel::node::NodeId;
use hyper::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::members::{NodeReply, ask_members};
use crate::route::{Action, Content, Handler, Route};

/// The caller, and the node that replies.
#[derive(Serialize, JsonSchema)]
struct Identity {
    /// Null in a cluster without TLS.
    user: Option<String>,
    node: NodeId,
    grants: Vec<Grant>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PlanQuery {
    /// Describe the plan even if a commit would refuse it without `force`.
    #[serde(default)]
    force: bool,
}

/// A GET that sends a message without fields to this node.
macro_rules! query {
    ($path:literal, $summary:literal, $message:ident) => {
        route::<$message>(Method::GET, $path, $summary, |call| {
            Box::pin(async move { call.ok(&call.ask(&$message {}).await?) })
        })
        .replies::<<$message as Message>::Reply>()
    };
}

/// A GET that sends a message without fields to every member.
macro_rules! survey {
    ($path:literal, $summary:literal, $message:ident) => {
        route::<$message>(Method::GET, $path, $summary, |call| {
            Box::pin(async move { call.ok(&ask_members(&call, $message {}).await?) })
        })
        .replies::<Vec<NodeReply<<$message as Message>::Reply>>>()
    };
}

pub fn commands() -> Vec<Route> {
    let repair: Handler = |mut call| {
        Box::pin(async move {
            let message: RepairNow = call.json().await?;
            call.ok(&ask_members(&call, message).await?)
        })
    };
    vec![
        command::<MemberChange>(
            "/api/v1/cluster/members",
            "Stage a bootstrap or a decommission, or force-remove a member",
        ),
        command::<LayoutStage>("/api/v1/cluster/stage", "Stage a replacement, a capacity or a zone"),
        command::<LayoutCommit>("/api/v1/cluster/commit", "Commit the staged changes, and start the rebalance"),
        command::<LayoutCancel>("/api/v1/cluster/cancel", "Cancel the layout change"),
        command::<ClusterUpgrade>("/api/v1/cluster/upgrade", "Activate the newest version that all nodes speak"),
        command::<AcceptDataLoss>(
            "/api/v1/cluster/accept-data-loss",
            "Serve linearizable keys again after the loss of most of their disks",
        ),
        command::<Erase>("/api/v1/erase", "Remove deleted and replaced values from the files of all nodes"),
        command::<JobsChange>("/api/v1/jobs", "Pause, resume or throttle a kind of job"),
        command::<UserChange>("/api/v1/users", "Add, change or delete a user"),
        route::<RepairNow>(Method::POST, "/api/v1/repair", "Start anti-entropy on each member", repair)
            .body(Content::json::<RepairNow>())
            .replies::<Vec<NodeReply<<RepairNow as Message>::Reply>>>(),
    ]
}

pub fn queries() -> Vec<Route> {
    let plan: Handler = |call| {
        Box::pin(async move { call.ok(&call.ask(&LayoutPlan { force: call.query::<PlanQuery>()?.force }).await?) })
    };
    let whoami: Handler = |call| Box::pin(async move { call.ok(&identity(&call)) });
    vec![
        route::<Status>(Method::GET, "/api/v1/whoami", "The caller's name and roles", whoami).replies::<Identity>(),
        survey!("/api/v1/status", "The status of each member", Status),
        survey!("/api/v1/counters", "The counters of each member", Counters),
        survey!("/api/v1/jobs", "The background jobs of each member", Jobs),
        survey!("/api/v1/hints", "The hints of each member", Hints),
        survey!("/api/v1/repair", "The anti-entropy of each member", Repair),
        survey!("/api/v1/slow", "The slowest recent requests at each member", SlowRequests),
        query!("/api/v1/cluster", "The members, and the progress of a layout change", Cluster),
        query!("/api/v1/cluster/history", "The recent layout changes", LayoutHistory),
        query!("/api/v1/ring", "The owners of each partition", Ring),
        query!("/api/v1/users", "The users", UserList),
        route::<LayoutPlan>(Method::GET, "/api/v1/cluster/plan", "The effects of a commit", plan)
            .query::<PlanQuery>()
            .replies::<PlannedLayout>(),
    ]
}

fn route<M: Message>(method: Method, path: &'static str, summary: &'static str, handler: Handler) -> Route {
    Route::new(method, path, summary, Action::Guarded(M::KIND, handler))
}

/// A POST whose body is the message.
fn command<M: Message<Reply: JsonSchema> + JsonSchema + 'static>(path: &'static str, summary: &'static str) -> Route {
    let handler: Handler = |mut call| {
        Box::pin(async move {
            let message: M = call.json().await?;
            call.ok(&call.ask(&message).await?)
        })
    };
    route::<M>(Method::POST, path, summary, handler).body(Content::json::<M>()).replies::<M::Reply>()
}

fn identity(call: &Call<'_>) -> Identity {
    let (user, grants) = call.gateway.identify(&call.caller);
    Identity { user, node: call.shared.node, grants }
}
