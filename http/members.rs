//! A request to every member, over the bridge.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cartwheel::message::client::{Cluster, ClusterMember, RequestError};
use cartwheel::message::{Kind, Message};
use cartwheel::node::NodeId;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, Shared, join_all};
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::Call;

/// The timeout per member, so that a frozen member does not hold up the console or a probe.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The reply of one member, or why there is none.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeReplyOf{T}")]
pub struct NodeReply<T> {
    node: NodeId,
    client: String,
    pub reply: Option<T>,
    error: Option<String>,
}

type Survey = Shared<LocalBoxFuture<'static, Rc<dyn Any>>>;

/// The surveys in progress. Concurrent requests share one survey per kind, since calls take the same credits of a link
/// as gossip and repair.
#[derive(Default)]
pub struct Surveys(RefCell<BTreeMap<Kind, Survey>>);

/// Asks every member that is not decommissioned or force-removed.
pub async fn ask_members<M>(call: &Call<'_>, message: M) -> Result<Rc<Vec<NodeReply<M::Reply>>>, RequestError>
where
    M: Message<Reply: 'static> + Clone + 'static,
{
    call.gateway.authorize(&call.caller, M::KIND, None)?;
    let members = call.ask(&Cluster {}).await?.members;
    let surveys = &call.shared.surveys.0;
    let running = surveys.borrow().get(&M::KIND).filter(|survey| survey.peek().is_none()).cloned();
    let survey = running.unwrap_or_else(|| {
        let (gateway, caller) = (call.gateway.clone(), call.caller.clone());
        let survey = async move {
            let asked = members.into_iter().filter(|member| !member.is_gone());
            let asked = asked.map(async |ClusterMember { node, client, .. }| {
                let outcome = gateway.ask_node(&caller, node, message.clone(), PATIENCE).await;
                NodeReply { node, client, error: outcome.as_ref().err().map(ToString::to_string), reply: outcome.ok() }
            });
            Rc::new(join_all(asked).await) as Rc<dyn Any>
        };
        let survey = survey.boxed_local().shared();
        // The survey ends even if its client leaves, so that no later request gets old replies.
        actix_rt::spawn(survey.clone());
        surveys.borrow_mut().insert(M::KIND, survey.clone());
        survey
    });
    survey.await.downcast().map_err(|_| RequestError::UnknownKind { kind: M::KIND.0 })
}
