//! What nodes ask each other.

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::LeafSum;
use cartwheel::consensus::register::Stage;
use cartwheel::key::BucketId;
use cartwheel::message::Kind;
use cartwheel::message::client::RequestError;
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::list_messages::{
    ListContent, ListRole, ListTerms, ReplicaList, ReplicaListed, ReplicaLists, ReplicaListsRead,
};
use cartwheel::replica::messages::{
    Forward, ForwardItem, Forwarded, ForwardedItem, HintPull, HintsPulled, HintsWaiting, PutReason, RelayedRecords,
    ReplicaGet, ReplicaGetItem, ReplicaGot, ReplicaPut, ReplicaPutItem, ReplicaScan, ReplicaScanned, ReplicaStored,
};
use cartwheel::replica::{RecordReply, Summary};
use cartwheel::ring::layout::{Phase, View};
use cartwheel::store::Address;
use cartwheel::store::DiskUsage;
use cartwheel::store::ReplicaError;
use cartwheel::time::WallTime;
use cartwheel::version::Digest;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [puts(), gets(), forwards(), listings(), scans(), hints()].into_iter().flatten().collect()
}

fn puts() -> Vec<Example> {
    let item = |slot, synced, reason, stands_in_for| ReplicaPutItem {
        operation: operation(slot),
        address: address(),
        record: Bytes::from_static(b"an encoded record"),
        synced,
        reason,
        stands_in_for,
    };
    let failed = (1..).zip(errors());
    vec![
        request(
            "as the bucket says, synced for a get, in place of a corrupt record, and for an owner",
            ReplicaPut {
                sent: WallTime(1_800_000_000_000),
                view: VIEW,
                items: vec![
                    item(1, false, PutReason::Write, None),
                    item(70_000, true, PutReason::WriteBack, None),
                    item(70_001, true, PutReason::Repair, None),
                    item(70_002, false, PutReason::Write, Some(NodeId(2))),
                ],
            },
        ),
        reply::<ReplicaPut>(
            "two stored, and every reason not to",
            ReplicaStored {
                outranked: Vec::new(),
                view: VIEW,
                stored: vec![operation(1), operation(70_000)],
                failed: failed.map(|(slot, error)| (operation(slot), error)).collect(),
            },
        ),
        reply::<ReplicaPut>(
            "refused by a closed bucket",
            ReplicaStored {
                outranked: Vec::new(),
                view: VIEW,
                stored: Vec::new(),
                failed: vec![(operation(1), ReplicaError::BucketClosed)],
            },
        ),
    ]
}

fn gets() -> Vec<Example> {
    let item =
        |slot, summary, fallback| ReplicaGetItem { operation: operation(slot), address: address(), summary, fallback };
    let digest = Digest(*b"sixteen byte sum");
    let summary = |leaf| Some(Summary { digest, leaf });
    let items = (1..).zip(answers());
    vec![
        request(
            "in full, by digest, and of a fallback",
            ReplicaGet {
                view: VIEW,
                items: vec![
                    item(1, None, false),
                    item(2, summary(Some(LeafSum(0x0102_0304_0506_0708))), false),
                    item(3, summary(None), true),
                ],
            },
        ),
        reply::<ReplicaGet>(
            "every answer",
            ReplicaGot { view: VIEW, items: items.map(|(slot, answer)| (operation(slot), answer)).collect() },
        ),
    ]
}

fn forwards() -> Vec<Example> {
    let item = ForwardItem {
        relayed: None,
        operation: operation(1),
        kind: Kind(17),
        remaining_ms: 1500,
        repeated: true,
        body: Bytes::from_static(b"the body of a put"),
    };
    let relayed = ForwardItem { relayed: Some(true), ..item.clone() };
    let outcomes = [Ok(Bytes::from_static(b"the body of an answer")), Err(RequestError::ContextRequired)];
    let answer = |(slot, outcome)| ForwardedItem { operation: operation(slot), outcome };
    vec![
        request("one put", Forward { sent: WallTime(1_800_000_000_000), items: vec![item] }),
        request("one relayed put", Forward { sent: WallTime(1_800_000_000_000), items: vec![relayed] }),
        reply::<Forward>("done, and refused", Forwarded { items: (1..).zip(outcomes).map(answer).collect() }),
    ]
}

fn listings() -> Vec<Example> {
    let list = ReplicaList {
        bucket: BucketId(1),
        partition: 255,
        after: Bytes::from_static(b"a stored key"),
        limit: 1000,
        terms: None,
    };
    let keys = [(&b"live"[..], true), (b"deleted", false)];
    let with_terms = |content, role| {
        let terms = ListTerms { stage: Stage(3), until: Bytes::from_static(b"a later key"), content, role };
        ReplicaList { terms: Some(terms), ..list.clone() }
    };
    let sums = vec![(1023, LeafSum(0x0102_0304_0506_0708))];
    let (first, confirming) = (
        with_terms(ListContent::Values, ListRole::First),
        with_terms(ListContent::Keys, ListRole::Confirms(sums.clone())),
    );
    vec![
        request("behind a key", list.clone()),
        request("two partitions", ReplicaLists { lists: vec![ReplicaList { partition: 254, ..list.clone() }, list] }),
        reply::<ReplicaLists>(
            "an empty partition, and one that is not served",
            ReplicaListsRead {
                outcomes: vec![
                    Ok(ReplicaListed { view: VIEW, ..ReplicaListed::default() }),
                    Err(cartwheel::message::client::RequestError::TimeUnverified),
                ],
            },
        ),
        reply::<ReplicaList>(
            "one live, one deleted",
            ReplicaListed {
                view: VIEW,
                keys: keys.map(|(key, live)| (Bytes::from_static(key), live)).to_vec(),
                ..ReplicaListed::default()
            },
        ),
        request("values of the first owner", first),
        request("keys of a confirming owner", confirming),
        reply::<ReplicaList>(
            "a record with its state and its leaf",
            ReplicaListed {
                view: VIEW,
                keys: vec![(Bytes::from_static(b"live"), true)],
                through: Bytes::from_static(b"live"),
                states: vec![Some(7)],
                records: vec![Bytes::from_static(b"an encoded record")],
                sums,
                clock: None,
            },
        ),
    ]
}

fn scans() -> Vec<Example> {
    let scan = ReplicaScan {
        bucket: BucketId(0xA000_0001),
        from: Bytes::from_static(b"photos/"),
        until: Some(Bytes::from_static(b"photos0")),
        reverse: true,
        prefix_len: 7,
        delimiter: Bytes::from_static(b"/"),
        limit: 1000,
    };
    let scanned = ReplicaScanned {
        view: VIEW,
        names: vec![(Bytes::from_static(b"photos/index"), false), (Bytes::from_static(b"photos/2021/"), true)],
        rest: Some(Bytes::from_static(b"photos/2021")),
        lacking: vec![255],
        witnesses: Vec::new(),
    };
    vec![request("backwards, by prefix", scan), reply::<ReplicaScan>("two names, and more", scanned)]
}

fn hints() -> Vec<Example> {
    let hint = Bytes::from_static(b"a hint");
    let pull = HintPull { owner: NodeId(3), after: hint.clone(), requests: (1000, 3) };
    let pulled = HintsPulled { tried: 128, delivered: 128, through: hint };
    vec![
        request("behind a hint", pull),
        reply::<HintPull>("with more behind", pulled),
        request("from a fallback", HintsWaiting { holder: NodeId(4) }),
        reply::<HintsWaiting>("noted", ()),
        request("two records", RelayedRecords { sender: NodeId(1), numbers: vec![7, 8] }),
        reply::<RelayedRecords>("the second is missing", vec![Bytes::from_static(b"record"), Bytes::new()]),
    ]
}

const VIEW: View = View { epoch: 1, phase: Phase::Stable };

fn operation(slot: u32) -> OperationId {
    OperationId { shard: 1, start: 2, slot, reuses: 3 }
}

fn address() -> Address {
    Address { bucket: BucketId(0), key: Bytes::from_static(b"cart:1001") }
}

fn answers() -> Vec<RecordReply> {
    vec![
        RecordReply::Same,
        RecordReply::Record(Bytes::from_static(b"an encoded record")),
        RecordReply::Absent,
        RecordReply::Failed(ReplicaError::Corrupt),
    ]
}

fn errors() -> Vec<ReplicaError> {
    vec![
        ReplicaError::Unreachable,
        ReplicaError::CreditsSpent,
        ReplicaError::Overloaded,
        ReplicaError::StoreFailed("no space left on device".to_owned()),
        ReplicaError::Corrupt,
        ReplicaError::Rebuilding,
        ReplicaError::UnknownBucket,
        ReplicaError::NotOwner,
        ReplicaError::HintsFull,
        ReplicaError::DiskFull(DiskUsage::default()),
        ReplicaError::Late { age_ms: 61_000, life_ms: 60_000 },
        ReplicaError::RecordTooLarge { len: 268_435_457, limit: 268_435_456 },
        ReplicaError::Malformed,
        ReplicaError::Restarted,
        ReplicaError::Silent,
    ]
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_answer_and_error_of_a_replica_has_an_example() {
        assert_all_shown(&answers());
        assert_all_shown(&[errors(), vec![ReplicaError::BucketClosed]].concat());
    }
}
