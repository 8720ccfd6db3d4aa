//! How many instructions does an operation take in the core, on all its owners together? `benches/ratchet` counts
//! those of the function `measured` with callgrind.

use std::process::ExitCode;

use cartwheel::coordination::KeyRequest;
use cartwheel::message::client::{Expiry, MapUpdate, Operation, Put};
use cartwheel::version::RequestId;
use cartwheel_benches::cluster::Cluster;
use cartwheel_benches::{BATCH, get, key, put};

/// The bursts of requests that are counted, each on other keys.
const BURSTS: u32 = 16;

fn update(bucket: &str, number: u32, round: u32, operation: Operation) -> KeyRequest {
    let request = RequestId::new(u128::from(round) << 64 | u128::from(number));
    KeyRequest::Put(Put { bucket: bucket.to_owned(), operation, request, ..put(number) })
}

fn increment(number: u32, round: u32) -> KeyRequest {
    update("counters", number, round, Operation::Increment(1))
}

fn add(number: u32, round: u32) -> KeyRequest {
    update("sets", number, round, Operation::Add(vec![key(round)]))
}

fn add_to_large(number: u32, round: u32) -> KeyRequest {
    let elements = if round < 5 { 198 } else { 1 };
    update("sets", number, round, Operation::Add((0..elements).map(|element| key(198 * round + element)).collect()))
}

fn add_at_100(number: u32, round: u32) -> KeyRequest {
    let elements = if round == 0 { 0..100 } else { 100..101 };
    update("sets", number, round, Operation::Add(elements.map(key).collect()))
}

/// The first round gives a map 100 fields, and the second changes one of them.
fn change_field(number: u32, round: u32, change: fn(&mut MapUpdate, String)) -> KeyRequest {
    let mut fields = MapUpdate::default();
    for field in if round == 0 { 0..100 } else { 50..51 } {
        change(&mut fields, String::from_utf8_lossy(&key(field)).into_owned());
    }
    update("maps", number, round, Operation::UpdateMap(fields))
}

fn set_at_100(number: u32, round: u32) -> KeyRequest {
    change_field(number, round, |fields, name| fields.values.push((name, "fragile".into())))
}

fn increment_at_100(number: u32, round: u32) -> KeyRequest {
    change_field(number, round, |fields, name| fields.increments.push((name, 1)))
}

/// The first rounds write other keys, which allocates the Merkle trees.
fn fresh_put(number: u32, round: u32) -> KeyRequest {
    KeyRequest::Put(put(round * BURSTS * BATCH + number))
}

/// The write of a session: a blind put of a new key with an expiry.
fn expiring_put(number: u32, round: u32) -> KeyRequest {
    KeyRequest::Put(Put { expiry: Some(Expiry::After(3_600_000)), ..put(round * BURSTS * BATCH + number) })
}

fn put_then_get(number: u32, round: u32) -> KeyRequest {
    if round == 0 { KeyRequest::Put(put(number)) } else { KeyRequest::Get(get(number)) }
}

fn bursts(keys: u32, request: impl Fn(u32) -> KeyRequest) -> Vec<Vec<KeyRequest>> {
    let numbers = Vec::from_iter(0..keys);
    numbers.chunks(BATCH as usize).map(|burst| burst.iter().copied().map(&request).collect()).collect()
}

#[inline(never)]
fn measured(cluster: &mut Cluster, bursts: Vec<Vec<KeyRequest>>) -> usize {
    bursts.into_iter().map(|burst| cluster.run(burst)).sum()
}

/// Prints the number of operations that were measured.
#[expect(clippy::print_stdout, reason = "the count is the program's output")]
fn main() -> ExitCode {
    let operation = std::env::args().nth(1);
    // Each key gets one request in each round, and the last round is measured.
    let (keys, rounds, request): (_, _, fn(u32, u32) -> KeyRequest) = match operation.as_deref() {
        Some("put") => (BURSTS * BATCH, 4, fresh_put),
        Some("get") => (BURSTS * BATCH, 1, put_then_get),
        Some("increment") => (BURSTS * BATCH, 1, increment),
        Some("add-at-10") => (BATCH, 10, add),
        Some("add-at-100") => (BATCH, 1, add_at_100),
        Some("map-set") => (BATCH, 1, set_at_100),
        Some("map-increment") => (BATCH, 1, increment_at_100),
        Some("add-at-990") => (4, 5, add_to_large),
        Some("linearizable") => (BURSTS * BATCH, 4, expiring_put),
        _ => return ExitCode::FAILURE,
    };
    let mut cluster =
        if operation.as_deref() == Some("linearizable") { Cluster::linearizable() } else { Cluster::new(3) };
    for burst in (0..rounds).flat_map(|round| bursts(keys, |number| request(number, round))) {
        cluster.run(burst);
    }
    assert_eq!(measured(&mut cluster, bursts(keys, |number| request(number, rounds))), keys as usize);
    println!("{keys}");
    ExitCode::SUCCESS
}
