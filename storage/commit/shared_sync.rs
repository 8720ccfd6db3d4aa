//! One sync of the log for all writers that wait for it (group commit).

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use cartwheel::store::StoreError;

#[derive(Default)]
pub(crate) struct SharedSync {
    state: Mutex<State>,
    has_ended: Condvar,
}

#[derive(Default)]
struct State {
    /// The last write that a sync has covered.
    synced: Option<u64>,
    is_syncing: bool,
    waiting: usize,
    /// A second sync could succeed although the kernel has dropped the pages of the first.
    failure: Option<StoreError>,
}

impl SharedSync {
    /// Returns once the write `number` is on the disk. Calls `sync` unless another thread's call covers that write.
    /// `sync` returns the last write that was in the log when it began, and no two calls overlap.
    pub(crate) fn through(
        &self,
        number: u64,
        sync: impl FnOnce() -> Result<u64, StoreError>,
    ) -> Result<(), StoreError> {
        let mut state = self.state();
        loop {
            if let Some(failure) = &state.failure {
                return Err(failure.clone());
            }
            if state.synced >= Some(number) {
                return Ok(());
            }
            if !state.is_syncing {
                break;
            }
            state.waiting += 1;
            state = self.has_ended.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.waiting -= 1;
        }
        state.is_syncing = true;
        drop(state);
        let synced = sync();
        let mut state = self.state();
        state.is_syncing = false;
        match &synced {
            Ok(last) => state.synced = Some(*last),
            Err(error) => state.failure = Some(error.clone()),
        }
        // A notification is a system call even if no thread waits.
        if state.waiting > 0 {
            self.has_ended.notify_all();
        }
        synced.map(drop)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;
    use std::sync::atomic::Ordering::SeqCst;
    use std::thread;
    use std::time::Duration;

    use cartwheel::store::StoreOperation;

    use super::*;

    #[test]
    fn writers_share_syncs_and_none_returns_before_its_write_is_on_the_disk() {
        let (shared, [written, on_disk, syncs]) = (SharedSync::default(), [0, 0, 0].map(AtomicU64::new));
        let sync = || {
            let (last, earlier) = (written.load(SeqCst), syncs.fetch_add(1, SeqCst));
            thread::park_timeout(Duration::from_millis(1));
            assert_eq!(syncs.load(SeqCst), earlier + 1, "two syncs overlap, so the mark could fall");
            on_disk.store(last, SeqCst);
            Ok(last)
        };
        thread::scope(|threads| {
            for _ in 0..8 {
                threads.spawn(|| {
                    for _ in 0..100 {
                        let own = written.fetch_add(1, SeqCst) + 1;
                        shared.through(own, sync).unwrap();
                        assert!(on_disk.load(SeqCst) >= own, "a power cut would lose an acknowledged write");
                    }
                });
            }
        });
        assert!(syncs.load(SeqCst) < 800);
    }

    #[test]
    fn after_a_failed_sync_no_writer_syncs_again() {
        let (shared, cause) = (SharedSync::default(), "the disk has failed".to_owned());
        let failure = Err(StoreError { operation: StoreOperation::Sync, cause });
        assert_eq!(shared.through(1, || failure.clone().map(|()| 1)), failure);
        assert_eq!(shared.through(2, || Ok(2)), failure);
    }
}
