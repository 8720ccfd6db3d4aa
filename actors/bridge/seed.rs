//! Seeds: a starting node fetches the addresses of all members from a seed node, over the client protocol.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel::gossip::membership::MemberState;
use cartwheel::limits::CLIENT_FRAME_LEN_MAX;
use cartwheel::message::client::{Cluster, ClusterDescription, RequestError};
use cartwheel::message::frame::Frame;
use cartwheel::message::hello::{Hello, PROTOCOL_VERSIONS, PeerKind, Welcome};
use cartwheel::message::{DecodeError, Message, decode, encode_as};
use cartwheel::node::{ClusterId, NodeId};
use tokio::io::{ReadHalf, WriteHalf};
use tokio::time::{sleep, timeout};

use crate::frames::{FrameReader, ReadError, request_frame, send};
use crate::runtime::{Runtime, StoreRebuild, Stream};

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// A member of the cluster that a node joins.
#[derive(Clone)]
pub struct Seed {
    /// The seed's client address.
    pub address: String,
    pub cluster: ClusterId,
    /// The node that joins.
    pub node: NodeId,
    pub runtime: Runtime,
    /// Learns whether the seed is this node under another address.
    pub rebuild: Arc<StoreRebuild>,
    /// The delay between attempts.
    pub pause: Duration,
}

/// Why a seed returned no members.
#[derive(Debug, thiserror::Error)]
enum SeedError {
    #[error("could not connect: {0}")]
    Connect(#[from] std::io::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("refused: {0}")]
    Refused(RequestError),
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error("no reply within {REPLY_TIMEOUT:?}")]
    TimedOut,
}

impl Seed {
    /// Fetches the other nodes of the cluster with their bridge addresses. Retries until the seed replies.
    pub async fn members(self) -> Vec<(NodeId, String)> {
        let mut is_logged = false;
        loop {
            let asked = timeout(REPLY_TIMEOUT, self.ask()).await;
            match asked.unwrap_or(Err(SeedError::TimedOut)) {
                Ok(cluster) => return self.others(cluster),
                Err(error) if !is_logged => {
                    tracing::warn!(seed = self.address, %error, "could not ask the seed for the members");
                    is_logged = true;
                }
                Err(_) => {}
            }
            sleep(self.pause).await;
        }
    }

    fn others(&self, cluster: ClusterDescription) -> Vec<(NodeId, String)> {
        let members = cluster.members.into_iter().filter(|member| {
            let is_other = member.node != self.node && member.state != MemberState::Removed;
            is_other && !member.bridge.is_empty()
        });
        members.map(|member| (member.node, member.bridge)).collect()
    }

    async fn ask(&self) -> Result<ClusterDescription, SeedError> {
        let stream = self.runtime.connect(&self.address, None).await?;
        let (read, mut write) = tokio::io::split(stream);
        let mut reader = FrameReader::from_node(read, CLIENT_FRAME_LEN_MAX);
        let hello = Hello {
            versions: PROTOCOL_VERSIONS,
            cluster: Some(self.cluster.0.to_be_bytes().to_vec()),
            peer_kind: PeerKind::Client(self.node.to_string()),
            login: None,
        };
        let welcome: Welcome = exchange(&mut write, &mut reader, &hello).await?;
        if welcome.node == self.node {
            self.rebuild.note_own_seed(&self.address);
        }
        exchange(&mut write, &mut reader, &Cluster {}).await
    }
}

async fn exchange<M: Message>(
    write: &mut WriteHalf<Box<dyn Stream>>,
    reader: &mut FrameReader<ReadHalf<Box<dyn Stream>>>,
    request: &M,
) -> Result<M::Reply, SeedError> {
    let remaining = u32::try_from(REPLY_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
    let mut bytes = BytesMut::new();
    request_frame(M::KIND, 1, remaining, encode_as(M::KIND, request)).encode(&mut bytes);
    send(write, &bytes).await?;
    let mut replies = Vec::new();
    reader.frames(&mut replies).await?;
    let Frame { flags, body, .. } = replies.remove(0);
    if flags.is_error() { Err(SeedError::Refused(decode(M::KIND, &body)?)) } else { Ok(decode(M::KIND, &body)?) }
}
