//! The coordinator, replica and store of one node.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::{ClockKey, Clocks, Collector, GENERATION_ORIGINS, SliceClocks};
use cartwheel::anti_entropy::merkle::Forest;
use cartwheel::config::ReadFanout;
use cartwheel::consensus::register::Promises;
use cartwheel::coordination::{Coordinator, CoordinatorOptions};
use cartwheel::gossip::clock_offset::ClockOffsets;
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::Replica;
use cartwheel::ring::Ring;
use cartwheel::store::{Committer, Completion, CompletionSink, Family, Range, RangeRead, ReplicaStore, StoredKey};
use cartwheel::version::ContextSecret;
use cartwheel_memory_store::{MemoryMode, MemoryStore};
use cartwheel_simulation::{Dice, millis, secs};

const SHARD: ShardId = ShardId(0);

/// The default of `repair.max_write_age_ms`.
pub const MAX_WRITE_AGE: Duration = Duration::from_secs(180);

/// A node's link to a peer, by the number of its connection. Replies end with their connection, and requests don't.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    pub from: usize,
    pub connection: u32,
}

#[derive(Clone, Copy, Debug)]
pub enum ReplyTo {
    Client { call: usize, attempt: u32 },
    Peer(Link, OperationId),
}

#[derive(Default)]
pub struct Inbox(pub Mutex<Vec<Completion>>);

impl CompletionSink for Inbox {
    fn complete(&self, completions: Vec<Completion>) {
        self.0.lock().expect("one thread").extend(completions);
    }
}

pub struct Node {
    pub coordinator: Coordinator<ReplyTo>,
    pub replica: Replica<Option<Link>>,
    pub store: MemoryStore,
    pub inbox: Arc<Inbox>,
    /// The index of the node's ring.
    pub view: usize,
    pub is_rebuilding: bool,
    pub connections: [u32; 5],
    pub clock_offset_ms: u64,
    pub starts: u32,
    pub max_write_age: Duration,
    pub collector: Collector,
    pub watermark: Arc<SliceClocks>,
    /// The exchanges of a node don't overlap, and go to its peers in turn.
    pub is_exchanging: bool,
    pub exchanges: usize,
}

pub fn id(node: usize) -> NodeId {
    NodeId(node as u64)
}

impl Node {
    pub fn new(node: usize, ring: &Arc<Ring>, dice: &mut Dice) -> Self {
        let mut new = Self {
            coordinator: coordinator(node, 0, ring, MAX_WRITE_AGE),
            replica: Replica::new(SHARD, secret(), 0, dice),
            store: MemoryStore::new(MemoryMode::Manual),
            inbox: Arc::default(),
            view: 0,
            is_rebuilding: false,
            connections: [0; 5],
            clock_offset_ms: dice.below(300),
            starts: 0,
            max_write_age: MAX_WRITE_AGE,
            collector: Collector::new(id(node), MAX_WRITE_AGE, GENERATION_ORIGINS),
            watermark: Arc::default(),
            is_exchanging: false,
            exchanges: 0,
        };
        new.restart_replica(dice);
        new
    }

    /// Restarts all but the replica.
    pub fn restart_actors(&mut self, node: usize, ring: &Arc<Ring>) {
        // The operation ids of a start must differ from those of all earlier starts.
        self.starts += 1;
        self.coordinator = coordinator(node, self.starts, ring, self.max_write_age);
        self.collector = Collector::new(id(node), self.max_write_age, GENERATION_ORIGINS);
        self.publish(Arc::default());
    }

    pub fn publish(&mut self, watermark: Arc<SliceClocks>) {
        *self.replica.gc_watermark_mut() = Arc::clone(&watermark);
        self.watermark = watermark;
    }

    pub fn restart_replica(&mut self, dice: &mut Dice) {
        self.starts += 1;
        self.inbox = Arc::default();
        self.store.attach(SHARD, self.inbox.clone());
        let stored = self.store.scan(Family::Meta, ClockKey::RANGE.0, ClockKey::RANGE.1, usize::MAX).expect("it reads");
        self.replica = Replica::new(SHARD, secret(), 0, dice);
        self.replica.open(Forest::default(), Clocks::new(SHARD, 1).load(&stored).expect("the clocks decode"));
        self.replica.open_promises(Promises::load(&stored).expect("the promises decode"));
        self.replica.update_rebuild(self.is_rebuilding);
        self.publish(Arc::clone(&self.watermark));
    }

    pub fn read(&self, range: &Range) -> RangeRead {
        let entries = self.store.scan(range.family, &range.from, &range.until, usize::MAX).expect("it reads");
        let Ok(read) = range.read(entries.into_iter().map(Ok::<_, Infallible>));
        read
    }

    pub fn record(&self, key: &StoredKey) -> Option<Bytes> {
        self.store.written(Family::Objects, key.as_bytes())
    }
}

fn coordinator(node: usize, start: u32, ring: &Arc<Ring>, max_write_age: Duration) -> Coordinator<ReplyTo> {
    let options = CoordinatorOptions {
        attempt_age_max: max_write_age / 3,
        read_fanout: ReadFanout::All,
        hedge_min: millis(5),
        hedge_max: millis(100),
        silent_after: secs(1),
        slow_after: millis(20),
    };
    let mut coordinator = Coordinator::new(id(node), SHARD, start, Arc::clone(ring), secret(), options);
    *coordinator.clocks_mut() = Arc::new(Some(ClockOffsets::new(millis(500))));
    (0..5).filter(|peer| *peer != node).for_each(|peer| coordinator.on_peer_up(id(peer)));
    coordinator
}

fn secret() -> ContextSecret {
    ContextSecret::new([7; 16])
}
