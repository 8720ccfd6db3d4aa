//! The connects that wait for a listener. A kernel drops those beyond its backlog; turmoil would panic.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Less than half of turmoil's 64: as many again may be on their way when a listener stops accepting.
const BACKLOG_MAX: u32 = 30;

/// The length of the accept queue of each port, with the connects that their callers have cancelled.
#[derive(Default)]
pub struct Backlogs(Mutex<BTreeMap<(IpAddr, u16), u32>>);

impl Backlogs {
    /// Counts a connect, unless the backlog is full.
    pub fn enter(&self, port: (IpAddr, u16)) -> bool {
        let mut counts = self.counts();
        let count = counts.entry(port).or_default();
        let has_room = *count < BACKLOG_MAX;
        *count += u32::from(has_room);
        has_room
    }

    pub fn refused(&self, port: (IpAddr, u16)) {
        self.counts().entry(port).and_modify(|count| *count = count.saturating_sub(1));
    }

    pub fn clear(&self, port: (IpAddr, u16)) {
        self.counts().remove(&port);
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<(IpAddr, u16), u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
