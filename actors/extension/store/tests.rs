use cartwheel::store::StoreOperation;
use cartwheel_memory_store::{MemoryMode, MemoryStore};
use futures::FutureExt;
use futures::future::join_all;

use super::*;

/// Two extensions on a store whose disk the test controls.
struct World {
    memory: Arc<MemoryStore>,
    tally: ExtensionStore,
    expiry: ExtensionStore,
}

impl World {
    fn new() -> Self {
        Self::on(Arc::new(MemoryStore::new(MemoryMode::Manual)))
    }

    fn on(memory: Arc<MemoryStore>) -> Self {
        let store: Arc<dyn ReplicaStore> = memory.clone();
        let reads = Arc::new(Semaphore::new(1));
        Self {
            memory,
            tally: ExtensionStore::open("tally", 0, &store, &reads),
            expiry: ExtensionStore::open("expiry", 1, &store, &reads),
        }
    }

    fn proceed(&self) {
        self.memory.write_queued();
        self.memory.sync();
        self.memory.read_queued();
    }

    /// The result of a request while the disk proceeds.
    fn done<T>(&self, request: impl Future<Output = T>) -> T {
        let mut request = std::pin::pin!(request);
        for _ in 0..100 {
            if let Some(result) = request.as_mut().now_or_never() {
                return result;
            }
            self.proceed();
        }
        panic!("the request does not complete");
    }

    fn write(&self, store: &ExtensionStore, key: &'static str, value: &'static str) {
        let written = store.write(put(key, value), Durability::Synced);
        self.done(written).unwrap();
    }
}

fn put(key: &'static str, value: &'static str) -> Changes {
    let mut changes = Changes::new();
    changes.put(key, value);
    changes
}

#[test]
fn a_completed_write_is_read_from_memory_and_from_disk() {
    let world = World::new();
    world.write(&world.tally, "key", "value");
    for cold in [false, true] {
        world.memory.set_cold(cold);
        assert_eq!(world.done(world.tally.get("key")).unwrap().unwrap(), "value");
        assert_eq!(world.done(world.tally.get("other")), Ok(None));
    }
}

#[test]
fn two_extensions_do_not_see_each_other() {
    let world = World::new();
    world.write(&world.tally, "key", "of the tally");
    world.write(&world.expiry, "key", "of the expiry");
    let read = world.done(world.tally.range("", "z", 10)).unwrap();
    assert_eq!(read.entries, [("key".into(), "of the tally".into())]);
    let mut gone = Changes::new();
    gone.delete("key");
    world.done(world.tally.write(gone, Durability::Synced)).unwrap();
    assert_eq!(world.done(world.tally.get("key")), Ok(None));
    assert!(world.done(world.expiry.get("key")).unwrap().is_some());
}

#[test]
fn a_crash_loses_only_unsynced_writes() {
    let world = World::new();
    world.write(&world.tally, "synced", "value");
    let unsynced = world.tally.write(put("buffered", "value"), Durability::Buffered);
    let mut unsynced = std::pin::pin!(unsynced);
    assert!(unsynced.as_mut().now_or_never().is_none());
    world.memory.write_queued();
    assert_eq!(unsynced.now_or_never(), Some(Ok(())));
    world.memory.crash(0);
    let world = World::on(world.memory);
    assert!(world.done(world.tally.get("synced")).unwrap().is_some());
    assert_eq!(world.done(world.tally.get("buffered")), Ok(None));
}

#[test]
fn after_a_failed_write_every_request_fails() {
    let world = World::new();
    world.memory.fail_next(StoreOperation::Sync);
    let written = world.tally.write(put("key", "value"), Durability::Synced);
    let error = world.done(written).unwrap_err();
    std::assert_matches!(error, ExtensionStoreError::Failed(_), "{error}");
    assert!(world.done(world.tally.get("key")).is_err());
}

#[test]
fn a_batch_over_the_limit_is_refused_before_it_is_queued() {
    let world = World::new();
    let mut changes = Changes::new();
    changes.put("key", vec![0; EXTENSION_BATCH_BYTES_MAX]);
    let (len, limit) = (EXTENSION_BATCH_BYTES_MAX + 3, EXTENSION_BATCH_BYTES_MAX);
    let refused = world.done(world.tally.write(changes, Durability::Synced));
    assert_eq!(refused, Err(ExtensionStoreError::ChangesTooLarge { len, limit }));
    assert_eq!(world.memory.queued(), 0);
}

/// An abandoned batch stays in the disk's queue and keeps its credit.
#[test]
fn requests_in_flight_never_exceed_the_credits() {
    let world = World::new();
    let count = EXTENSION_WRITES_MAX + 5;
    let write = |_| {
        let written = world.tally.write(put("key", "value"), Durability::Synced);
        written.now_or_never()
    };
    assert!((0..count).all(|at| write(at).is_none()));
    assert_eq!(world.memory.queued(), EXTENSION_WRITES_MAX);
    world.memory.set_cold(true);
    let reads = join_all([world.tally.get("a"), world.tally.get("b")]);
    assert_eq!(world.done(reads), [Ok(None), Ok(None)]);
}

#[test]
fn bytes_in_flight_never_exceed_the_credits() {
    let world = World::new();
    let write = |len: usize| {
        let mut changes = Changes::new();
        changes.put("key", vec![0; len - 3]);
        let written = world.tally.write(changes, Durability::Synced);
        written.now_or_never()
    };
    let len = EXTENSION_BATCH_BYTES_MAX;
    assert!((0..5).all(|_| write(len).is_none()));
    let all = EXTENSION_WRITE_BYTES_MAX / len;
    assert_eq!(world.memory.queued(), all, "the last one waits");
    world.write(&world.expiry, "key", "value");
    assert_eq!(world.memory.queued(), 0);
    assert!(write(len).is_none());
    assert_eq!(world.memory.queued(), 1, "the byte credits were released");
}
