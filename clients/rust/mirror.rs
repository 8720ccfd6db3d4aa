//! An in-memory copy of a bucket, which follows the change feed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::RequestError;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::error::Error;
use crate::object::Object;
use crate::watch::{Event, HEARTBEAT, RETRY_PAUSE, Watch};

const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// The reloads in a row that may end in `StaleCursor` before the mirror reports that refusal.
const RELOADS_MAX: u32 = 3;

type Objects = BTreeMap<Bytes, Object>;

/// A read-only map of a bucket's keys, from [`Watch::mirror`]. A task keeps the map current until the last clone of the
/// mirror is dropped.
///
/// A key leaves the mirror when the feed reports its delete or its expiry. After the refusal `StaleCursor`, readers see
/// the old copy until a new copy is complete. If the watch fails, as it does after [`Watch::outage_max`], or if three
/// reloads in a row end in `StaleCursor`, reads return the error until the mirror has caught up again.
///
/// ```no_run
/// # async fn example(prices: cartwheel_client::Bucket) -> Result<(), cartwheel_client::Error> {
/// let fruit = prices.watch().prefix("fruit/").mirror().await?;
/// if let Some(apple) = fruit.get("fruit/apple")? {
///     println!("{:?}", apple.value()?);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Mirror {
    state: Arc<Mutex<State>>,
    _follower: Arc<JoinSet<()>>,
}

#[derive(Debug, Default)]
struct State {
    objects: Objects,
    error: Option<Error>,
}

impl Mirror {
    /// The object of a key, with all its siblings; `None` if the key does not exist.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Object>, Error> {
        let key: &[u8] = key.as_ref();
        Ok(self.current()?.objects.get(key).cloned())
    }

    /// A copy of all keys and their objects.
    pub fn snapshot(&self) -> Result<BTreeMap<Bytes, Object>, Error> {
        Ok(self.current()?.objects.clone())
    }

    fn current(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = locked(&self.state);
        if let Some(error) = &state.error {
            return Err(error.clone());
        }
        Ok(state)
    }
}

impl Watch {
    /// Loads all keys of this watch into a [`Mirror`], which then has every write that a majority had acknowledged.
    /// A mirror ignores [`cursor`](Self::cursor), [`from_now`](Self::from_now) and a heartbeat of zero.
    pub async fn mirror(self) -> Result<Mirror, Error> {
        let mut follower = Follower::new(self);
        while follower.loading.is_some() {
            follower.poll().await?;
        }
        let state = Arc::clone(&follower.state);
        let mut task = JoinSet::new();
        task.spawn(follower.run());
        Ok(Mirror { state, _follower: Arc::new(task) })
    }
}

/// The only writer of a mirror.
struct Follower {
    watch: Watch,
    heartbeat_ms: u32,
    state: Arc<Mutex<State>>,
    /// The next copy, which readers don't see before it has caught up.
    loading: Option<Objects>,
    /// The reloads since the mirror last caught up.
    reloads: u32,
}

impl Follower {
    fn new(mut watch: Watch) -> Self {
        if watch.message.wait_ms == 0 {
            watch = watch.heartbeat(HEARTBEAT);
        }
        watch.message.cursor = Bytes::new();
        watch.message.from_now = false;
        let heartbeat_ms = watch.message.wait_ms;
        Self { watch, heartbeat_ms, state: Arc::default(), loading: Some(Objects::new()), reloads: 0 }
    }

    async fn run(mut self) {
        loop {
            if let Err(error) = self.poll().await {
                locked(&self.state).error = Some(error);
                sleep(ERROR_PAUSE).await;
            }
        }
    }

    /// Applies the watch's next batch, and publishes the copy once it has caught up. `StaleCursor` starts a reload.
    async fn poll(&mut self) -> Result<(), Error> {
        // Long-poll only while current: only without a wait does a caught-up batch cover all acknowledged writes.
        let is_current = self.loading.is_none() && locked(&self.state).error.is_none();
        self.watch.message.wait_ms = if is_current { self.heartbeat_ms } else { 0 };
        let outcome = self.watch.next().await;
        match outcome {
            Ok(batch) => {
                self.apply(batch.events);
                if batch.is_caught_up {
                    self.publish();
                }
            }
            Err(error @ Error::Refused { refusal: RequestError::StaleCursor { .. }, .. }) => {
                self.watch.message.cursor = Bytes::new();
                self.loading = Some(Objects::new());
                if self.reloads == RELOADS_MAX {
                    return Err(error);
                }
                self.reloads += 1;
                sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn apply(&mut self, events: Vec<Event>) {
        let mut state = locked(&self.state);
        let objects = self.loading.as_mut().unwrap_or(&mut state.objects);
        for Event { key, object, .. } in events {
            if object.is_absent() {
                objects.remove(&key);
            } else {
                objects.insert(key, object);
            }
        }
    }

    fn publish(&mut self) {
        self.reloads = 0;
        let mut state = locked(&self.state);
        if let Some(objects) = self.loading.take() {
            state.objects = objects;
        }
        state.error = None;
    }
}

fn locked(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
