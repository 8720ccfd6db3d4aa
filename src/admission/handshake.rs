//! Validation of a connection's first frame.

use crate::failpoints::{self, PlantedBug};
use crate::fixed_settings::FixedSettings;
use crate::gossip::membership::MemberList;
use crate::limits::CLIENT_NAME_LEN_MAX;
use crate::message::client::RequestError;
use crate::message::frame::{Flags, Frame};
use crate::message::hello::{Hello, PeerKind, VersionRange};
use crate::message::{Message, decode};
use crate::node::{ClusterId, IncarnationId, NodeId};
use crate::ring::layout::Layout;

/// One of a node's two listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    Client,
    /// The listener for other nodes.
    Bridge,
}

impl ListenerKind {
    /// The name of the listener's setting in the section `listen`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Bridge => "bridge",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct HandshakeCheck<'a> {
    pub node: NodeId,
    pub cluster: ClusterId,
    pub layout: &'a Layout,
    pub members: &'a MemberList,
    /// The settings that all nodes must share.
    pub settings: &'a FixedSettings,
    /// The protocol versions that this node speaks.
    pub versions: VersionRange,
}

/// Whether a node was force-removed and must stop: under its old layout the node would acknowledge writes that no
/// member gets, and resurrect deleted values. A removed node is still admitted while the layout lists the node.
pub fn is_shut_out(node: NodeId, layout: &Layout, members: &MemberList) -> bool {
    let is_removed = layout.member(node).is_none() && members.is_lost(node);
    (is_removed || layout.lineage().has_lost(node)) && !failpoints::is_planted(PlantedBug::AdmitForceRemovedNode)
}

pub fn read_hello(first: &Frame) -> Result<Hello, RequestError> {
    if first.kind != Hello::KIND || first.flags != Flags::REQUEST {
        return Err(RequestError::HelloExpected);
    }
    decode(first.kind, &first.body).map_err(RequestError::malformed)
}

impl HandshakeCheck<'_> {
    /// Returns the sender of a valid `Hello` and the protocol version, or the error to reply with.
    pub fn check(&self, first: &Frame, listener_kind: ListenerKind) -> Result<(PeerKind, u16), RequestError> {
        let hello = read_hello(first)?;
        let (offered, mut supported) = (hello.versions, self.versions);
        // Nodes must speak the active cluster version. A client at this port is told of the wrong port instead.
        if listener_kind == ListenerKind::Bridge && matches!(hello.peer_kind, PeerKind::Node { .. }) {
            supported.min = supported.min.max(self.layout.state().epoch.metadata.version);
        }
        let version = supported.negotiate(offered).ok_or(RequestError::UnsupportedVersion { offered, supported })?;
        check_lengths(&hello)?;
        if failpoints::is_planted(PlantedBug::AdmitAnotherCluster) && listener_kind == ListenerKind::Bridge {
            return Ok((hello.peer_kind, version));
        }
        self.check_cluster(hello.cluster.as_deref())?;
        match (&hello.peer_kind, listener_kind) {
            (PeerKind::Client(_), ListenerKind::Client) => Ok((hello.peer_kind, version)),
            (PeerKind::Node { node, settings, .. }, ListenerKind::Bridge) => {
                self.check_named(hello.cluster.as_deref())?;
                self.settings.check(settings)?;
                self.check_node(*node)?;
                Ok((hello.peer_kind, version))
            }
            _ => Err(self.wrong_listener(listener_kind)),
        }
    }

    fn check_cluster(&self, wanted: Option<&[u8]>) -> Result<(), RequestError> {
        let meant = wanted.is_none_or(|wanted| wanted == self.cluster.0.to_be_bytes());
        if meant {
            return Ok(());
        }
        let bytes = wanted.unwrap_or_default().iter().take(16);
        let wanted = ClusterId(bytes.fold(0, |bits, byte| bits << 8 | u128::from(*byte)));
        Err(RequestError::WrongCluster { wanted: wanted.to_string(), found: self.cluster.to_string() })
    }

    /// Checks the cluster id in a `Hello`. Clients may omit the id. Nodes must send the id, or a node could merge
    /// records from another cluster.
    fn check_named(&self, cluster: Option<&[u8]>) -> Result<(), RequestError> {
        match cluster {
            Some(_) => Ok(()),
            None => Err(self.refuses("the Hello of a node must name its cluster".to_owned())),
        }
    }

    /// Refuses this node's own id, and force-removed nodes. An unknown node is admitted, since it may want to join.
    fn check_node(&self, peer: NodeId) -> Result<(), RequestError> {
        if peer == self.node {
            return Err(self.refuses(format!("{peer} is its own id")));
        }
        if is_shut_out(peer, self.layout, self.members) {
            return Err(RequestError::ForceRemoved { node: peer, by: self.node, lineage: self.layout.lineage().ids() });
        }
        Ok(())
    }

    /// The error for a connection to the wrong listener. The error names the address of the right listener.
    fn wrong_listener(&self, listener_kind: ListenerKind) -> RequestError {
        let own = self.members.get(self.node);
        let own = own.and_then(|own| own.published.as_ref());
        let addresses = own.map_or(("", ""), |own| (&own.profile.client, &own.profile.bridge));
        self.refuses(match (listener_kind, addresses) {
            (ListenerKind::Bridge, (client, _)) => {
                format!("this port is for nodes, clients use {client}")
            }
            (ListenerKind::Client, (_, bridge)) => {
                format!("this port is for clients, nodes use {bridge}")
            }
        })
    }

    fn refuses(&self, cause: String) -> RequestError {
        let node = self.node;
        RequestError::NotServing { node, cause }
    }
}

/// Checks the lengths of the client's name and the cluster's id.
fn check_lengths(hello: &Hello) -> Result<(), RequestError> {
    let malformed = |cause| RequestError::Malformed { kind: Hello::KIND.0, cause };
    if let Some(len) = hello.cluster.as_ref().map(Vec::len).filter(|len| *len != CLUSTER_LEN) {
        return Err(malformed(format!("the cluster id has {len} bytes, expected {CLUSTER_LEN}")));
    }
    match &hello.peer_kind {
        PeerKind::Client(name) if name.len() > CLIENT_NAME_LEN_MAX => {
            let len = name.len();
            Err(malformed(format!("a client name of {len} bytes exceeds the limit of {CLIENT_NAME_LEN_MAX}")))
        }
        _ => Ok(()),
    }
}

const CLUSTER_LEN: usize = 16;

// Detection of duplicate nodes: two live processes with one node id (the same configuration with an empty or a copied
// data directory). The process that replies at the member's address counts as the node; any other process is refused.
//
// An admitted duplicate would count for quorums as the original node, so reads from the original would miss writes
// that only the duplicate has acknowledged. Only a probe shows whether the original is alive: a restarted process also
// has a new incarnation id, and its peers may not have noticed that the old process has ended.

/// The decision on a member's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Admit,
    /// Another incarnation is connected at the member's address, and must be probed first. If that incarnation replies,
    /// refuse the handshake. Otherwise close the link, so that the next process at the address counts as the node.
    ProbeCurrent,
}

/// Decides on an incarnation's handshake. `at_address` is the incarnation last seen at the member's address, if the
/// link to that address is up.
pub fn admission(arriving: IncarnationId, at_address: Option<IncarnationId>) -> Admission {
    match at_address {
        Some(other) if other != arriving => Admission::ProbeCurrent,
        _ => Admission::Admit,
    }
}

#[cfg(test)]
mod tests {

    use bytes::Bytes;

    use super::*;
    use crate::fixed_settings::SettingConflict;
    use crate::gossip::membership::{self, Life, MemberState, Profile, ProfileVersion, PublishedProfile};
    use crate::message::client::Status;
    use crate::message::encode;
    use crate::message::hello::{PROTOCOL_VERSIONS, RebuildState};
    use crate::node::{IncarnationId, StoreId};
    use crate::ring::layout::{Epoch, LayoutMember, LayoutState, Lineage, Phase};
    use crate::version::SecretDigest;

    fn settings() -> FixedSettings {
        FixedSettings {
            partitions: 8,
            members: vec![NodeId(1), NodeId(2)],
            secret: SecretDigest([5; 16]),
            second_secret: None,
            founding_version: None,
        }
    }

    fn check(first: &Frame, listener_kind: ListenerKind) -> Result<PeerKind, RequestError> {
        let member = |node| LayoutMember {
            node: NodeId(node),
            client: format!("host-{node}:7400"),
            bridge: format!("host-{node}:7401"),
        };
        let layout = Layout::first(vec![member(1), member(2)], 3);
        check_in(&layout, first, listener_kind)
    }

    fn check_in(layout: &Layout, first: &Frame, listener_kind: ListenerKind) -> Result<PeerKind, RequestError> {
        let (node, cluster, settings) = (NodeId(1), ClusterId(7), &settings());
        HandshakeCheck { node, cluster, layout, members: &members(), settings, versions: PROTOCOL_VERSIONS }
            .check(first, listener_kind)
            .map(|(peer_kind, _)| peer_kind)
    }

    /// Node 1 is asked, and nodes 2 and 9 were removed.
    fn members() -> MemberList {
        let mut own = membership::Member::new(NodeId(1), MemberState::Active);
        let (life, change) = (Life::first(IncarnationId(1)), 0);
        own.published = Some(PublishedProfile {
            version: ProfileVersion { life, change },
            profile: Profile {
                client: "host-1:7400".to_owned(),
                bridge: "host-1:7401".to_owned(),
                ..Profile::default()
            },
        });
        let removed = [2, 9].map(|node| {
            let (node, state) = (NodeId(node), MemberState::Removed);
            membership::Member::new(node, state)
        });
        let mut members = MemberList::default();
        for member in removed.into_iter().chain([own]) {
            members.merge(member);
        }
        members
    }

    fn frame(hello: &Hello) -> Frame {
        Frame { kind: Hello::KIND, flags: Flags::REQUEST, call: 1, remaining_ms: 0, body: encode(hello) }
    }

    fn hello(cluster: Option<&[u8]>, peer_kind: PeerKind) -> Frame {
        frame(&Hello { versions: PROTOCOL_VERSIONS, cluster: cluster.map(<[u8]>::to_vec), peer_kind, login: None })
    }

    fn client() -> PeerKind {
        PeerKind::Client("a client".to_owned())
    }

    fn node(node: u64) -> PeerKind {
        node_with(node, settings())
    }

    fn node_with(node: u64, settings: FixedSettings) -> PeerKind {
        PeerKind::Node {
            node: NodeId(node),
            store: StoreId(3),
            incarnation: IncarnationId(4),
            address: "node-1:7401".to_owned(),
            lane: 0,
            settings,
            state: RebuildState::Complete,
            remembered: None,
            generation: Default::default(),
            growth: None,
        }
    }

    #[test]
    fn clients_and_other_members_are_admitted_at_their_listeners() {
        let own = 7_u128.to_be_bytes();
        for cluster in [None, Some(&own[..])] {
            let came = check(&hello(cluster, client()), ListenerKind::Client);
            assert_eq!(came, Ok(client()));
        }
        let came = check(&hello(Some(&own), node(2)), ListenerKind::Bridge);
        assert_eq!(came, Ok(node(2)));
    }

    #[test]
    fn a_node_that_does_not_name_its_cluster_is_refused() {
        let refused = check(&hello(None, node(2)), ListenerKind::Bridge).unwrap_err();
        let said = "node-1 is not serving: the Hello of a node must name its cluster";
        assert_eq!(refused.to_string(), said);
    }

    #[test]
    fn an_error_at_the_wrong_listener_names_the_right_address() {
        for (peer_kind, listener_kind, said) in [
            (client(), ListenerKind::Bridge, "this port is for nodes, clients use host-1:7400"),
            (node(2), ListenerKind::Client, "this port is for clients, nodes use host-1:7401"),
        ] {
            let refused = check(&hello(None, peer_kind), listener_kind).unwrap_err();
            let said = format!("node-1 is not serving: {said}");
            assert_eq!(refused.to_string(), said);
        }
    }

    #[test]
    fn a_handshake_from_the_own_id_or_a_force_removed_non_owner_is_refused() {
        let own = 7_u128.to_be_bytes();
        let check = |peer| check(&hello(Some(&own), node(peer)), ListenerKind::Bridge);
        for (peer, said) in [(1, "is its own id"), (9, "was force-removed")] {
            let refused = check(peer).unwrap_err().to_string();
            assert!(refused.contains(&format!("node-{peer} {said}")));
        }
        assert_eq!(check(2), Ok(node(2)), "it still owns data");
        assert_eq!(check(77), Ok(node(77)), "it may join");
    }

    #[test]
    fn the_handshake_tells_a_force_removed_member_that_it_was_removed() {
        let state = LayoutState {
            epoch: Epoch { lineage: Lineage::default().without(&[NodeId(2)], 7), ..Epoch::first(Vec::new(), 3) },
            phase: Phase::Announced,
            former: None,
        };
        let hello = hello(Some(&7_u128.to_be_bytes()), node(2));
        let refused = check_in(&Layout::new(state), &hello, ListenerKind::Bridge);
        let (node, by, lineage) = (NodeId(2), NodeId(1), vec![7]);
        let lost = RequestError::ForceRemoved { node, by, lineage };
        assert_eq!(refused, Err(lost));
    }

    #[test]
    fn a_node_with_another_fixed_setting_is_refused_with_both_values() {
        let own = 7_u128.to_be_bytes();
        let mut others = settings();
        others.partitions = 16;
        let refused = check(&hello(Some(&own), node_with(2, others)), ListenerKind::Bridge);
        let (found, wanted) = (8, 16);
        let conflict = SettingConflict::Partitions { found, wanted };
        assert_eq!(refused, Err(RequestError::SettingDiffers(conflict)));
    }

    #[test]
    fn a_handshake_with_other_founding_members_is_refused_with_both_lists() {
        let own = 7_u128.to_be_bytes();
        let mut others = settings();
        others.members.push(NodeId(3));
        let refused = check(&hello(Some(&own), node_with(3, others)), ListenerKind::Bridge).unwrap_err().to_string();
        assert!(refused.contains("ids 1, 2, not 1, 2, 3"), "{refused}");
    }

    #[test]
    fn another_cluster_is_refused() {
        let other = 1_u128.to_be_bytes();
        let refused = check(&hello(Some(&other), client()), ListenerKind::Client);
        std::assert_matches!(refused, Err(RequestError::WrongCluster { .. }));
    }

    #[test]
    fn ids_and_names_of_other_lengths_are_malformed() {
        let named = |len| hello(None, PeerKind::Client("n".repeat(len)));
        assert!(check(&named(CLIENT_NAME_LEN_MAX), ListenerKind::Client).is_ok());
        let own = 7_u128.to_be_bytes();
        let wrong = [
            (hello(Some(&[]), client()), "the cluster id has 0 bytes, expected 16"),
            (hello(Some(&own[..15]), client()), "the cluster id has 15 bytes, expected 16"),
            (hello(Some(&[0xff; 40]), client()), "the cluster id has 40 bytes, expected 16"),
            (named(CLIENT_NAME_LEN_MAX + 1), "a client name of 256 bytes exceeds the limit of 255"),
        ];
        for (hello, cause) in wrong {
            let (kind, cause) = (Hello::KIND.0, cause.to_owned());
            let malformed = RequestError::Malformed { kind, cause };
            assert_eq!(check(&hello, ListenerKind::Client), Err(malformed));
        }
    }

    #[test]
    fn a_first_frame_other_than_hello_is_refused() {
        let valid = hello(None, client());
        let other = Frame { kind: Status::KIND, ..valid.clone() };
        let flags = [Flags::REPLY, Flags::ERROR, Flags::CHUNK, Flags::LAST_CHUNK];
        let flagged = flags.map(|flags| Frame { flags, ..valid.clone() });
        for frame in flagged.iter().chain([&other]) {
            let refused = Err(RequestError::HelloExpected);
            assert_eq!(check(frame, ListenerKind::Client), refused, "{:?}", frame.flags);
        }
        let body = Bytes::from_static(b"\xc1");
        let broken = check(&Frame { body, ..valid }, ListenerKind::Client);
        std::assert_matches!(broken, Err(RequestError::Malformed { kind: 1, .. }));
    }

    #[test]
    fn a_second_incarnation_of_a_node_triggers_a_duplicate_node_probe() {
        let (one, two) = (IncarnationId(1), IncarnationId(2));
        assert_eq!(admission(one, None), Admission::Admit);
        assert_eq!(admission(one, Some(one)), Admission::Admit);
        assert_eq!(admission(one, Some(two)), Admission::ProbeCurrent);
    }
}
