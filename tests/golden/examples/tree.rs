//! Messages of anti-entropy.

use bytes::Bytes;
use cartwheel::admission::usage::Size;
use cartwheel::admission::usage::SizesRead;
use cartwheel::anti_entropy::gc::SliceClock;
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::anti_entropy::messages::{KeysPull, KeysPulled};
use cartwheel::anti_entropy::messages::{
    NodeContents, RecordsPull, RecordsPulled, SizesQuery, SizesShared, SliceClocksQuery, SliceClocksRead, TreeChildren,
    TreeChildrenRead, TreeRoots, TreeRootsRead,
};
use cartwheel::anti_entropy::repair::SetSums;
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::BucketSize;
use cartwheel::message::hello::RebuildState;
use cartwheel::node::{IncarnationId, NodeId, StoreId};
use cartwheel::ring::layout::{Phase, View};
use cartwheel::store::{SliceId, StoreAge};
use cartwheel::time::WallTime;
use cartwheel::version::{Dot, Generation, Origin};

use super::{Example, reply, request};

const SLICE: SliceId = SliceId { partition: PartitionId(255), keyspace: Keyspace(3) };

pub fn examples() -> Vec<Example> {
    let roots = TreeRoots {
        age: Some(StoreAge { store: StoreId(5), start: 6, incarnation: IncarnationId(7), exchanges: 8 }),
        owner: NodeId(3),
        growth: Some(super::hello::growth(cartwheel::ring::layout::GrowthOutcome::Cancelled)),
        complete_as_of: Some(WallTime(1_800_000_000_000)),
    };
    let children = TreeChildren { nodes: vec![TreeNode::root(SLICE)] };
    let mut clock = SliceClock::default();
    clock.cover(Dot { origin: Origin(7), counter: 9 });
    clock.close_before(Generation(3));
    vec![
        request("of the slices that node 3 owns as well", roots),
        reply::<TreeRoots>(
            "with a sum, and one that is unknown",
            TreeRootsRead {
                as_of: WallTime(1_800_000_000_500),
                state: RebuildState::Complete,
                view: View { epoch: 1, phase: Phase::Stable },
                generation: Generation(4),
                origins_digest: 5,
                origins: vec![Origin(7), Origin(8)],
                clocks: vec![clock.clone()],
                slices: vec![(SLICE, Some((u64::MAX, 7)), 0), (SLICE, None, 0)],
                stands_in: vec![SLICE],
            },
        ),
        request("without fields", SizesShared {}),
        reply::<SizesShared>(
            "one bucket",
            vec![(BucketId(7), BucketSize { name: "carts".to_owned(), keys: 3, bytes: 900 })],
        ),
        request("of one slice", SizesQuery { slices: vec![SLICE] }),
        reply::<SizesQuery>(
            "one bucket",
            SizesRead { slices: vec![SLICE], sizes: vec![(BucketId(5), Size { keys: 2, bytes: 300 })] },
        ),
        request("of a root", children),
        reply::<TreeChildren>(
            "of four children",
            TreeChildrenRead { origins_digest: 7, sums: vec![Some(0), Some(1), None, Some(u64::MAX)] },
        ),
        request("of leaves with one record and with three", pull(clock.clone())),
        request(
            "of a part of a large leaf",
            RecordsPull { after: "a key".into(), until: Some("a later key".into()), ..pull(clock.clone()) },
        ),
        reply::<RecordsPull>("with more behind", pulled()),
        request("of two keys", KeysPull { keys: vec!["a key".into(), "a later key".into()] }),
        reply::<KeysPull>(
            "with one record",
            KeysPulled { records: vec![Some("record".into()), None], requests: (900, 2), origins_digest: 11 },
        ),
        request("of the owned slices", SliceClocksQuery {}),
        reply::<SliceClocksQuery>("of one slice", SliceClocksRead::new([(SLICE, clock)])),
    ]
}

fn pull(clock: SliceClock) -> RecordsPull {
    RecordsPull {
        nodes: vec![
            NodeContents {
                node: TreeNode::leaf(SLICE, 1022),
                fingerprints: Bytes::from_static(b"8 bytes."),
                sums: None,
                clock: Some(0),
            },
            NodeContents {
                node: TreeNode::leaf(SLICE, 1023),
                fingerprints: Bytes::new(),
                sums: Some(SetSums::of([1, 2, 3])),
                clock: None,
            },
        ],
        clocks: vec![clock],
        after: Bytes::new(),
        until: None,
    }
}

fn pulled() -> RecordsPulled {
    RecordsPulled {
        requests: (70_000, 12),
        records: vec![(Bytes::from_static(b"a key"), Bytes::from_static(b"a record"))],
        through: Bytes::from_static(b"a key"),
        common: Bytes::from_static(&[1]),
        summed: vec![Some(3), None],
        holds_back: true,
        is_whole: true,
        origins_digest: 5,
    }
}
