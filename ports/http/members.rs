//! A request to every member, over the bridge.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cartwheel::message::client::{Cluster, ClusterMember, RequestError};
use cartwheel::message::{Kind, Message};
use cartwheel::node::NodeId;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{Shared, join_all};
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::Call;

/// The timeout per member, so that a frozen member does not hold up the console or a probe.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The reply of one member, or why there is none.
#[derive(Clone, Serialize, JsonSchema)]
#[schemars(rename = "NodeReplyOf{T}")]
pub struct NodeReply<T> {
    node: NodeId,
    client: String,
    pub reply: Option<T>,
    error: Option<String>,
}

type Survey = Shared<oneshot::Receiver<Arc<dyn Any + Send + Sync>>>;

/// The surveys in progress. Concurrent requests share one survey per kind, since calls take the same credits of a link
/// as gossip and repair.
#[derive(Default)]
pub struct Surveys(Mutex<BTreeMap<Kind, Survey>>);

/// Asks every member that is not decommissioned or force-removed.
pub async fn ask_members<M>(call: &Call<'_>, message: M) -> Result<Vec<NodeReply<M::Reply>>, RequestError>
where
    M: Message<Reply: Clone + Send + Sync + 'static> + Clone + 'static,
{
    call.gateway.authorize(&call.caller, M::KIND, None)?;
    let members = call.ask(&Cluster {}).await?.members;
    let survey = {
        let mut surveys = call.shared.surveys.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Drop the finished surveys, whose replies are stale.
        surveys.retain(|_, survey| survey.clone().now_or_never().is_none());
        surveys.entry(M::KIND).or_insert_with(|| begin(call, members, message)).clone()
    };
    let replies = survey.await.map_err(|_| RequestError::Restarted { node: call.shared.node })?;
    let replies = replies.downcast_ref::<Vec<NodeReply<M::Reply>>>();
    // Callers with different roles may share one survey.
    let mut replies = replies.ok_or(RequestError::UnknownKind { kind: M::KIND.0 })?.clone();
    for reply in replies.iter_mut().filter_map(|member| member.reply.as_mut()) {
        call.gateway.redact(&call.caller, reply);
    }
    Ok(replies)
}

fn begin<M>(call: &Call<'_>, members: Vec<ClusterMember>, message: M) -> Survey
where
    M: Message<Reply: Send + Sync + 'static> + Clone + 'static,
{
    let (gateway, caller) = (call.gateway.clone(), call.caller.clone());
    let (sender, survey) = oneshot::channel();
    actix_rt::spawn(async move {
        let asked = members.into_iter().filter(|member| !member.is_gone());
        let asked = asked.map(async |ClusterMember { node, client, .. }| {
            let outcome = gateway.ask_node(&caller, node, message.clone(), PATIENCE).await;
            NodeReply { node, client, error: outcome.as_ref().err().map(ToString::to_string), reply: outcome.ok() }
        });
        // The send fails only after the server has stopped.
        let _ = sender.send(Arc::new(join_all(asked).await) as Arc<dyn Any + Send + Sync>);
    });
    survey.shared()
}
