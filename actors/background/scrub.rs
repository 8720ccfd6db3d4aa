//! The scrub: it reads all records of the node against their checksums, at a bounded rate, and removes the
//! tombstones and ghosts that nobody needs any more.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Supervised};
use cartwheel::counters::ScrubCounters;
use cartwheel::entropy::Entropy;
use cartwheel::gc::SliceClocks;
use cartwheel::key::KeyHash;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::repair::{Scrub, Scrubbed};
use cartwheel::replica::Action;
use cartwheel::store::StoredKey;
use cartwheel::version::Origin;
use tokio::time::sleep;

use super::AntiEntropyParts;
use super::foreground::foreground;

/// Origins that records wait for, between two rounds of forgetting.
const AWAITED_ORIGINS_MAX: usize = 256;

/// The shortest time from the end of a pass to the next one: a small store is read once a second.
const PASS_PAUSE: Duration = Duration::from_secs(1);

/// Reads all records again and again.
pub struct ScrubActor {
    parts: AntiEntropyParts,
    entropy: Box<dyn Entropy + Send>,
}

impl ScrubActor {
    /// A scrub that begins at a random partition after each start: a pass may take longer than a node runs.
    pub fn new(parts: AntiEntropyParts, entropy: Box<dyn Entropy + Send>) -> Self {
        Self { parts, entropy }
    }
}

impl Actor for ScrubActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let first = KeyHash(self.entropy.next_u64()).partition(self.parts.partition_bits());
        // One future per incarnation: a panic in it restarts the actor.
        let scrub = self
            .parts
            .clone()
            .scrub_always(Scrub::from_partition(first.0));
        context.spawn(actix::fut::wrap_future(scrub));
    }
}

impl Supervised for ScrubActor {}

impl AntiEntropyParts {
    async fn scrub_always(self, mut scrub: Scrub) {
        // The first pass is partial, so its count says nothing.
        self.pass(&mut scrub).await;
        loop {
            let counted = self.pass(&mut scrub).await;
            *self.scrubbed.lock() = Some(counted);
            sleep(PASS_PAUSE).await;
        }
    }

    /// Reads up to the last record.
    async fn pass(&self, scrub: &mut Scrub) -> ScrubCounters {
        let (mut counted, mut unreadable) = (ScrubCounters::default(), BTreeSet::new());
        loop {
            scrub.observe(foreground(&self.shards));
            let Some(scrubbed) = self.scrub(scrub, &mut unreadable).await else {
                sleep(self.pause_after(RANGE_BYTES_MAX as u64)).await;
                continue;
            };
            counted += scrubbed.counters;
            sleep(self.pause_after(scrubbed.counters.bytes)).await;
            if scrubbed.is_last {
                *self.unreadable.lock() = unreadable;
                return counted;
            }
        }
    }

    fn pause_after(&self, bytes: u64) -> Duration {
        Duration::from_secs_f64(bytes as f64 / self.scrub_bytes_per_second as f64)
    }

    /// Reads the next range, repairs its corrupt records, and forgets what may go. `None` if it can't be read.
    async fn scrub(&self, scrub: &mut Scrub, unreadable: &mut BTreeSet<u16>) -> Option<Scrubbed> {
        let forgettable = self.forgettable.current();
        let scrubbed = match self.read(scrub.range()).await {
            Ok(read) => scrub.read(&read, &forgettable),
            Err(error) => {
                tracing::warn!(%error, "could not read a range of records");
                if matches!(error, RequestError::StoreFailed { .. })
                    && let Some(partition) = scrub.failed()
                {
                    unreadable.insert(partition);
                    self.unreadable.lock().insert(partition);
                }
                return None;
            }
        };
        self.repair(&scrubbed.corrupt).await;
        self.note(&scrubbed.awaited);
        self.forget(&scrubbed.forgettable, &forgettable).await;
        Some(scrubbed)
    }

    /// Repairs corrupt records from the cache, else from other owners. A read alone would get the cached copy, and
    /// leave the disk as it is.
    async fn repair(&self, keys: &[StoredKey]) {
        let commands = keys.iter().filter_map(|key| {
            tracing::warn!(key = %key.key().escape_ascii(), "a record is corrupt");
            Some((self.target(key.as_bytes().clone())?, Action::Rewrite))
        });
        self.execute(commands.collect()).await;
    }

    /// Notes the origins that records wait for. Those beyond the limit are found again by a later pass.
    fn note(&self, origins: &BTreeSet<Origin>) {
        let mut awaited = self.awaited.lock();
        let room = AWAITED_ORIGINS_MAX.saturating_sub(awaited.len());
        awaited.extend(origins.iter().take(room));
    }

    /// Removes tombstones and ghosts, unless their records have changed since.
    async fn forget(&self, keys: &[StoredKey], forgettable: &SliceClocks) {
        let commands = keys.iter().filter_map(|key| {
            let target = self.target(key.as_bytes().clone())?;
            let clock = Arc::clone(forgettable.get(&key.slice())?);
            Some((target, Action::Forget(clock)))
        });
        self.execute(commands.collect()).await;
    }
}
