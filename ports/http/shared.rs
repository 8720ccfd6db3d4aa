//! The state that the connections of the HTTP server share.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::Clock;
use cartwheel_actors::runtime::tls::Tls;
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep};

use crate::encoder::Encoder;
use crate::members::Surveys;
use crate::service::Service;

pub struct Shared {
    pub node: NodeId,
    /// What the port serves instead of the routes.
    pub service: Option<Box<dyn Service>>,
    pub tls: Option<Arc<Tls>>,
    pub clock: Arc<dyn Clock>,
    /// Set once the node serves.
    pub gateway: Arc<OnceLock<Gateway>>,
    /// The host names under which the API is served without TLS.
    pub hosts: Vec<String>,
    pub surveys: Surveys,
    pub encoder: Encoder,
    /// When the last request has begun, in microseconds; zero for never.
    pub used: Arc<AtomicU64>,
    /// Set once the listener is closed.
    pub closed: SetOnce<()>,
}

/// How long a request waits for a node that is starting. A proxy without probes would pass the refusal on.
const START_TIMEOUT: Duration = Duration::from_secs(5);

impl Shared {
    pub async fn wait_for_start(&self) {
        let began = Instant::now();
        while self.gateway.get().is_none() && began.elapsed() < START_TIMEOUT {
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn gateway(&self) -> Result<&Gateway, RequestError> {
        let starting = || RequestError::NotServing { node: self.node, cause: "it is starting".to_owned() };
        self.gateway.get().ok_or_else(starting)
    }
}
