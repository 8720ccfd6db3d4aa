//! The readers on a disk whose reads all take 20 ms.

use std::sync::mpsc::{SyncSender, sync_channel};

use cartwheel::store::Completion;

use super::*;

const READERS_MIN: usize = StoreThreads::FEWEST.readers as usize;
const READERS_MAX: usize = READERS_MIN + ADDED_READERS_MAX;
const LONG: Duration = Duration::from_secs(20);

struct SlowDisk {
    value: Bytes,
    /// The reads in progress, and their peak.
    reads: Mutex<(usize, usize)>,
}

impl Disk for SlowDisk {
    fn read_value(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let mut reads = self.reads.lock().unwrap();
        *reads = (reads.0 + 1, reads.1.max(reads.0 + 1));
        drop(reads);
        thread::park_timeout(Duration::from_millis(20));
        self.reads.lock().unwrap().0 -= 1;
        Ok(Some(self.value.clone()))
    }

    fn read_range(&self, _: &Range, _: ReadPriority) -> Result<RangeRead, StoreError> {
        unreachable!("the tests read only values")
    }
}

struct Forward(SyncSender<Ticket>);

impl CompletionSink for Forward {
    fn complete(&self, completions: Vec<Completion>) {
        for completion in completions {
            if let Completion::Loaded { ticket, value: Ok(_) } = completion {
                self.0.send(ticket).unwrap();
            }
        }
    }
}

/// Reads `count` values of `len` bytes in one load. Returns the readers, and the peak of concurrent reads.
fn read(count: u64, len: usize) -> (Arc<Readers>, usize) {
    let disk = Arc::new(SlowDisk { value: vec![0; len].into(), reads: Mutex::default() });
    let linger = Duration::from_millis(200);
    let readers =
        Readers::start(Arc::clone(&disk) as Arc<dyn Disk>, Arc::default(), StoreThreads::FEWEST, linger).unwrap();
    let (sender, loaded) = sync_channel(count as usize);
    let keys = (0..count).map(|number| (Ticket(number), Bytes::new())).collect();
    readers.push(Load { what: Wanted::Values(Family::Objects, keys), sink: Arc::new(Forward(sender)) });
    let mut tickets = Vec::from_iter((0..count).map(|_| loaded.recv_timeout(LONG).unwrap()));
    tickets.sort();
    assert_eq!(tickets, Vec::from_iter((0..count).map(Ticket)));
    let peak = disk.reads.lock().unwrap().1;
    (readers, peak)
}

#[test]
fn the_readers_of_a_slow_disk_grow_within_their_limit_and_shrink_again() {
    let (readers, peak) = read(500, 100);
    assert!((4 * READERS_MIN..=READERS_MAX).contains(&peak), "{peak}");
    let began = Instant::now();
    while readers.state().threads.iter().filter(|thread| !thread.is_finished()).count() != READERS_MIN {
        assert!(began.elapsed() < LONG, "the added readers stay");
        thread::park_timeout(Duration::from_millis(10));
    }
    readers.close().into_iter().for_each(|thread| thread.join().unwrap());
}

#[test]
fn large_values_are_read_in_series() {
    let (readers, peak) = read(6, DELIVERY_BYTES);
    assert_eq!((peak, readers.close().len()), (1, READERS_MIN));
}
