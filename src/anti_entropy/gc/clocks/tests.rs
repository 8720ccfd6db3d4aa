use super::*;
use crate::key::PartitionId;

const SLICES: [SliceId; 2] = [slice(3), slice(4)];

const fn slice(partition: u16) -> SliceId {
    let partition = PartitionId(partition);
    SliceId { partition, keyspace: Keyspace(3) }
}

fn dot(origin: u64, counter: u64) -> Dot {
    let origin = Origin(origin);
    Dot { origin, counter }
}

fn clock(dots: &[Dot]) -> SliceClock {
    let mut clock = SliceClock::default();
    dots.iter().for_each(|dot| clock.cover(*dot));
    clock
}

/// A shard whose batches are all written to one log.
struct Shard {
    clocks: Clocks,
    log: Batch,
}

impl Shard {
    fn new() -> Self {
        Self { clocks: Clocks::new(ShardId(0), 1), log: Batch::new() }
    }

    fn commit(&mut self, is_synced: bool) {
        let change = self.clocks.write(&mut self.log);
        self.clocks.committed(change, is_synced);
    }

    fn reopened(&self, shards: u16) -> Clocks {
        let entries = self.log.entries().iter().map(|entry| (entry.key.clone(), entry.value.clone().unwrap()));
        let clocks = Clocks::new(ShardId(0), shards);
        clocks.load(&entries.collect::<Vec<_>>()).unwrap()
    }
}

#[test]
fn local_dots_enter_every_slice_clock_once_they_are_synced() {
    let mut shard = Shard::new();
    shard.clocks.minted(dot(1, 7));
    shard.commit(false);
    assert!(!shard.clocks.covers(SLICES[0], dot(1, 1)));
    assert!(shard.clocks.are_behind());
    shard.commit(true);
    assert!(!shard.clocks.are_behind());
    for slice in SLICES {
        assert_eq!(shard.clocks.of(slice), clock(&[dot(1, 7)]));
        assert_eq!(shard.reopened(1).of(slice), clock(&[dot(1, 7)]));
    }
    assert!(!shard.clocks.covers(SLICES[0], dot(1, 8)));
}

#[test]
fn the_slice_clock_advances_only_to_the_batch_that_was_synced() {
    let mut shard = Shard::new();
    shard.clocks.minted(dot(1, 1));
    let first = shard.clocks.write(&mut shard.log);
    shard.clocks.minted(dot(1, 2));
    let second = shard.clocks.write(&mut shard.log);
    shard.clocks.committed(first, true);
    assert_eq!(shard.clocks.of(SLICES[0]), clock(&[dot(1, 1)]));
    shard.clocks.committed(second, true);
    assert_eq!(shard.clocks.of(SLICES[0]), clock(&[dot(1, 2)]));
}

#[test]
fn a_joined_clock_advances_only_its_own_slice_clock() {
    let mut shard = Shard::new();
    let joined = clock(&[dot(2, 5), dot(3, 9)]);
    shard.clocks.join(SLICES[0], &joined);
    shard.commit(true);
    assert_eq!(shard.clocks.of(SLICES[0]), joined);
    assert_eq!(shard.clocks.of(SLICES[1]), SliceClock::default());
    assert_eq!(shard.reopened(1).of(SLICES[0]), joined);
    shard.clocks.join(SLICES[0], &joined);
    assert!(!shard.clocks.are_behind(), "it is known");
}

#[test]
fn a_clock_joined_during_a_pending_sync_is_merged_with_the_pending_clock() {
    let mut shard = Shard::new();
    shard.clocks.join(SLICES[0], &clock(&[dot(2, 5)]));
    let first = shard.clocks.write(&mut shard.log);
    shard.clocks.join(SLICES[0], &clock(&[dot(3, 9)]));
    shard.commit(true);
    shard.clocks.committed(first, true);
    let both = clock(&[dot(2, 5), dot(3, 9)]);
    assert_eq!(shard.clocks.of(SLICES[0]), both);
    assert_eq!(shard.reopened(1).of(SLICES[0]), both);
}

#[test]
fn losing_a_record_resets_the_slice_clock() {
    let mut shard = Shard::new();
    shard.clocks.minted(dot(1, 7));
    shard.commit(true);
    shard.clocks.join(SLICES[0], &clock(&[dot(2, 5)]));
    let on_its_way = shard.clocks.write(&mut shard.log);
    shard.clocks.lose(SLICES[0], Origin(1));
    shard.commit(true);
    shard.clocks.committed(on_its_way, true);
    assert_eq!(shard.clocks.of(SLICES[0]), SliceClock::default());
    assert_eq!(shard.reopened(1).of(SLICES[0]), SliceClock::default());
    assert_eq!(shard.clocks.of(SLICES[1]), clock(&[dot(1, 7)]));
    shard.clocks.minted(dot(4, 1));
    shard.commit(true);
    assert_eq!(shard.clocks.of(SLICES[0]), clock(&[dot(4, 1)]));
}

#[test]
fn local_dots_stay_in_their_slice_clocks_when_the_shard_count_changes() {
    let mut shard = Shard::new();
    shard.clocks = Clocks::new(ShardId(1), 2);
    shard.clocks.minted(dot(1, 7));
    shard.commit(true);
    let now = shard.reopened(4);
    assert_eq!(now.of(SLICES[0]), clock(&[dot(1, 7)]), "an odd partition");
    assert_eq!(now.of(SLICES[1]), SliceClock::default());
}

/// Else the lost record would count again once the number is what it was.
#[test]
fn a_slice_clock_reset_survives_a_change_of_the_shard_count() {
    let mut shard = Shard::new();
    shard.clocks.minted(dot(1, 7));
    shard.commit(true);
    shard.clocks = shard.reopened(2);
    shard.clocks.lose(SLICES[0], Origin(2));
    shard.commit(true);
    assert_eq!(shard.reopened(1).of(SLICES[0]), SliceClock::default());
}

#[test]
fn a_clock_key_round_trips() {
    let (partition, n) = (PartitionId(u16::MAX), u8::MAX);
    for key in [
        ClockKey::Slice(SliceId { partition, keyspace: Keyspace(n) }),
        ClockKey::Own(ShardId(258), 772, Origin(u64::MAX - 1)),
    ] {
        let stored = key.to_bytes();
        assert_eq!(ClockKey::parse(&stored), Some(key));
        assert_eq!(ClockKey::parse(&stored[1..]), None);
        let (from, until) = ClockKey::RANGE;
        assert!(from < &stored[..] && &stored[..] < until);
    }
}

#[test]
fn forgetting_closed_generations_drops_own_origins_of_this_run_and_earlier_runs() {
    let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
    let dot = |nonce, generation| Dot { origin: Origin::new(nonce, Generation(generation)), counter: 1 };
    let key = |dot: Dot| ClockKey::Own(ShardId(0), 1, dot.origin).to_bytes();
    let stored = [dot(1, 1), dot(2, 2)].map(|dot| (key(dot), Bytes::copy_from_slice(&1u64.to_be_bytes())));
    let mut clocks = Clocks::new(ShardId(0), 1).load(&stored).unwrap();
    for minted in [dot(3, 1), dot(4, Generation::UNKNOWN.0)] {
        clocks.minted(minted);
        let change = clocks.write(&mut Batch::new());
        clocks.committed(change, true);
    }
    let mut deletions = Batch::new();
    [dot(3, 1), dot(1, 1)].into_iter().for_each(|dot| deletions.delete(Family::Meta, key(dot)));
    assert_eq!(format!("{:?}", clocks.forget_before(Generation(2))), format!("{deletions:?}"));
    assert_eq!(Vec::from_iter(clocks.of(slice).dots()), [dot(2, 2), dot(4, Generation::UNKNOWN.0)]);
    assert_eq!(clocks.origins.len(), 2);
}
