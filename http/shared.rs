//! The state that the connections of the HTTP server share.

use std::sync::{Arc, OnceLock};

use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::tls::Tls;

use crate::body::BodyBudget;
use crate::members::Surveys;

pub struct Shared {
    pub node: NodeId,
    pub tls: Option<Arc<Tls>>,
    /// Set once the node serves.
    pub gateway: Arc<OnceLock<Gateway>>,
    /// The host names under which the API is served without TLS.
    pub hosts: Vec<String>,
    pub bodies: BodyBudget,
    pub surveys: Surveys,
}

impl Shared {
    pub fn gateway(&self) -> Result<&Gateway, RequestError> {
        let starting = || RequestError::NotServing {
            node: self.node,
            cause: "it is starting".to_owned(),
        };
        self.gateway.get().ok_or_else(starting)
    }
}
