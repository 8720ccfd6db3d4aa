//! Requests to an extension's actor.

use cartwheel::message::Message;
use cartwheel::message::client::RequestError;

/// A request to an extension's actor, from this node, another node or a client.
///
/// Errors specific to the extension belong in the reply type; `RequestError` is for failures common to
/// all requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request<M>(pub M);

impl<M: Message + 'static> actix::Message for Request<M>
where
    M::Reply: 'static,
{
    type Result = Result<M::Reply, RequestError>;
}
