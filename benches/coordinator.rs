//! What does a whole put or get cost the core, on all its owners together? What the cluster costs beyond this is
//! shell, disk and kernel.

use std::hint::black_box;

use cartwheel::coordination::KeyRequest;
use cartwheel::version::RequestId;
use cartwheel_benches::cluster::{Cluster, KEYS};
use cartwheel_benches::{BATCH, get, put};
use criterion::{Criterion, Throughput, criterion_group, criterion_main};

/// Keys far from each other, each of them again and again.
fn numbers(round: u32) -> impl Iterator<Item = u32> {
    (0..BATCH).map(move |at| (round * BATCH + at).wrapping_mul(40_503) % KEYS)
}

fn puts(round: u32) -> Vec<KeyRequest> {
    let put = |number| {
        let mut put = put(number);
        put.request = RequestId::new(u128::from(round) << 64 | u128::from(number));
        KeyRequest::Put(put)
    };
    numbers(round).map(put).collect()
}

fn gets(round: u32) -> Vec<KeyRequest> {
    numbers(round).map(get).map(KeyRequest::Get).collect()
}

/// Fresh keys as long as there are some, since blind writes pile up siblings.
fn coordinator(criterion: &mut Criterion) {
    let mut cluster = Cluster::new(3);
    let mut group = criterion.benchmark_group("coordinator");
    group.throughput(Throughput::Elements(u64::from(BATCH)));
    for round in 0..KEYS / BATCH {
        assert_eq!(cluster.run(puts(round)), BATCH as usize);
    }
    let mut round = 0;
    group.bench_function("64 gets", |bencher| {
        bencher.iter(|| {
            round += 1;
            black_box(cluster.run(gets(round)))
        });
    });
    group.bench_function("64 puts of fresh keys", |bencher| {
        bencher.iter_batched_ref(
            || Cluster::new(3),
            |cluster| black_box(cluster.run(puts(1))),
            criterion::BatchSize::SmallInput,
        );
    });
    group.finish();
}

/// Does a put cost more in a larger cluster?
fn growth(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("100000 puts");
    group.throughput(Throughput::Elements(KEYS.into())).sample_size(10);
    for nodes in [3, 10, 30, 100] {
        let mut counted = Cluster::new(nodes);
        counted.fill();
        let messages = f64::from(counted.messages) / f64::from(KEYS);
        group.bench_function(format!("{nodes} nodes, {messages} messages each"), |bencher| {
            bencher.iter_batched_ref(|| Cluster::new(nodes), Cluster::fill, criterion::BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(benches, coordinator, growth);
criterion_main!(benches);
