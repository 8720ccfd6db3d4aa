//! Greetings.

use cartwheel::fixed_settings::FixedSettings;
use cartwheel::message::client::{Login, Password};
use cartwheel::message::hello::{Hello, PeerKind, RebuildState, VersionRange, Welcome};
use cartwheel::node::{IncarnationId, NodeId, StoreId};
use cartwheel::ring::layout::{Growth, GrowthOutcome};
use cartwheel::store::StoreAge;
use cartwheel::version::{Generation, SecretDigest};

use super::{Example, ONLY_VERSION_1, reply, request};

const CLUSTER: [u8; 16] = *b"sixteen byte id!";

const AGE: StoreAge = StoreAge { store: StoreId(5), start: 6, incarnation: IncarnationId(7), exchanges: 8 };

pub fn examples() -> Vec<Example> {
    vec![
        request("a client that leaves the cluster open", client()),
        request("a node", Hello { cluster: Some(CLUSTER.to_vec()), peer_kind: node(None), ..client() }),
        request(
            "a client with a password",
            Hello {
                login: Some(Login { user: "shop".to_owned(), password: Password("correct horse".to_owned()) }),
                ..client()
            },
        ),
        request(
            "a node with founding version 2",
            Hello {
                versions: VersionRange { min: 2, max: 2 },
                cluster: Some(CLUSTER.to_vec()),
                peer_kind: node(Some(2)),
                login: None,
            },
        ),
        reply::<Hello>(
            "welcome",
            Welcome {
                version: 1,
                time_ms: 1_800_000_000_000,
                cluster: CLUSTER.to_vec(),
                node: NodeId(1),
                store: StoreId(u64::MAX),
                incarnation: IncarnationId(0x0102_0304_0506_0708),
                credits: 1024,
                frame_limit: 10 * 1024 * 1024,
                state: RebuildState::Complete,
                remembered: None,
                growth: Some(growth(GrowthOutcome::Open)),
                generation: Default::default(),
                time_unverified: false,
            },
        ),
    ]
}

pub fn growth(outcome: GrowthOutcome) -> Growth {
    Growth { epoch: 2, committed_ms: 1_700_000_000_000, lineage: vec![7], outcome }
}

fn client() -> Hello {
    Hello {
        versions: ONLY_VERSION_1,
        cluster: None,
        peer_kind: PeerKind::Client("cartwheel-cli".to_owned()),
        login: None,
    }
}

fn node(founding_version: Option<u16>) -> PeerKind {
    PeerKind::Node {
        node: NodeId(2),
        store: StoreId(0x1122_3344_5566_7788),
        incarnation: IncarnationId(9),
        address: "10.0.0.2:7401".to_owned(),
        lane: 3,
        settings: FixedSettings {
            partitions: 256,
            members: vec![NodeId(1), NodeId(2), NodeId(3)],
            secret: SecretDigest(*b"digest of secret"),
            second_secret: Some(SecretDigest(*b"that of another ")),
            founding_version,
        },
        state: RebuildState::Partial,
        remembered: Some(AGE),
        growth: Some(growth(GrowthOutcome::Confirmed)),
        generation: Generation(4),
    }
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_speaker_has_an_example() {
        assert_all_shown(&[client().peer_kind, node(None)]);
    }
}
