//! Buckets, as clients and as nodes speak of them.

use cartwheel::bucket::{Bucket, BucketDurability, RedisAtomicity, ValueType};
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, BucketSize, BucketSizes, BucketUpdate,
    DatabaseEdit, HotKey, HotKeys, HotKeysDescription, LargeKey, RequestCosts, SlowRequest, SlowRequests,
    SlowRequestsDescription,
};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::version::ConflictRule;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let described = |bucket| BucketDescription { bucket };
    let buckets = [default(), carts(), locks()];
    let atomic = BucketUpdate { redis_atomicity: Some(RedisAtomicity::Unset), ..BucketUpdate::default() };
    let atomicities = [RedisAtomicity::Strict, RedisAtomicity::Batch];
    let with_atomicity = |redis_atomicity| described(Bucket { redis_atomicity, ..linearizable() });
    vec![
        request("last writer wins, buffered", BucketCreate { bucket: carts(), request: 4711 }),
        reply::<BucketCreate>("created", described(carts())),
        request("linearizable", BucketCreate { bucket: linearizable(), request: 4712 }),
        request("all", BucketList { with_maps: false }),
        request("with maps", BucketList::ALL),
        reply::<BucketList>("every rule", buckets.map(described).to_vec()),
        request("an update of every field", change(BucketEdit::Update(update()))),
        request("a Redis atomicity", change(BucketEdit::Update(atomic))),
        reply::<BucketList>("every Redis atomicity", atomicities.map(with_atomicity).to_vec()),
        request("a truncation", change(BucketEdit::Truncate)),
        request("higher versions", change(BucketEdit::RaiseVersions)),
        request("a deletion, by name alone", BucketChange { id: None, ..change(BucketEdit::Delete) }),
        reply::<BucketChange>(
            "sets and counters",
            [ValueType::Set, ValueType::Counter].map(typed).map(described).to_vec(),
        ),
        request("of one bucket", HotKeys { bucket: Some("carts".to_owned()) }),
        reply::<HotKeys>(
            "one key",
            HotKeysDescription {
                sampled_ms: 1001,
                keys: vec![HotKey { bucket: "carts".to_owned(), key: "cart:ada".into(), reads: 90, writes: 7 }],
                largest: Vec::new(),
            },
        ),
        reply::<HotKeys>(
            "a large partition key",
            HotKeysDescription {
                sampled_ms: 1001,
                keys: Vec::new(),
                largest: vec![LargeKey {
                    bucket: "orders".to_owned(),
                    key: "ada/".into(),
                    bytes: 90_000,
                    records: 120,
                }],
            },
        ),
        request("all", SlowRequests {}),
        reply::<SlowRequests>("a query", SlowRequestsDescription { slow_after_ms: 20, requests: vec![slow_query()] }),
        request("all", BucketSizes {}),
        reply::<BucketSizes>("one bucket", vec![BucketSize { name: "carts".to_owned(), keys: 1200, bytes: 150_000 }]),
    ]
}

fn slow_query() -> SlowRequest {
    SlowRequest {
        id: 7,
        time_ms: 1_800_000_000_000,
        port: "dynamodb".to_owned(),
        operation: "Query".to_owned(),
        user: Some("shop".to_owned()),
        address: Some("192.0.2.7".to_owned()),
        bucket: "jobs".to_owned(),
        key: Some("pending".to_owned()),
        duration_us: 180_000,
        costs: RequestCosts { ranges_us: 179_000, records: 20_001, tombstones: 20_000, ..RequestCosts::default() },
    }
}

fn change(change: BucketEdit) -> BucketChange {
    let Bucket { name, id, .. } = carts();
    BucketChange { name, id: Some(id), change, force: false, request: 4711 }
}

fn update() -> BucketUpdate {
    BucketUpdate {
        r: Some(QuorumKind::Local),
        w: Some(3.into()),
        pr: Some(1),
        pw: Some(2),
        dw: Some(3),
        strict: Some(true),
        key_len_max: Some(64),
        value_len_max: Some(4096),
        siblings_max: Some(10),
        ttl_ms: Some(1_800_000),
        stamp_on_arrival: Some(true),
        feed_retention_ms: Some(86_400_000),
        quota_bytes: Some(1 << 30),
        rate_limit: Some(500),
        redis_database: Some(DatabaseEdit::Set(2)),
        redis_atomicity: None,
        ttl_delay_ms: None,
        history_ms: None,
    }
}

fn typed(value_type: ValueType) -> Bucket {
    Bucket {
        id: BucketId(0xA000_0001),
        name: format!("{value_type}s"),
        ttl_ms: 60_000,
        ordered: true,
        value_type,
        ..default()
    }
}

fn default() -> Bucket {
    Bucket::default_bucket(3)
}

fn carts() -> Bucket {
    Bucket {
        id: BucketId(70_000),
        name: "carts".to_owned(),
        pr: 1,
        pw: 2,
        dw: 3,
        strict: true,
        conflict: ConflictRule::Lww,
        durability: BucketDurability::Buffered,
        ..default()
    }
}

pub fn linearizable() -> Bucket {
    Bucket { name: "names".to_owned(), conflict: ConflictRule::Linearizable, redis_database: Some(1), ..default() }
}

fn locks() -> Bucket {
    Bucket { name: "locks".to_owned(), r: QuorumKind::Local, w: QuorumKind::Each, ..default() }
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_rule_and_durability_of_a_bucket_has_an_example() {
        let buckets = [default(), carts(), locks(), linearizable()];
        assert_all_shown(&buckets.clone().map(|bucket| bucket.conflict));
        assert_all_shown(&buckets.map(|bucket| bucket.durability));
    }
}
