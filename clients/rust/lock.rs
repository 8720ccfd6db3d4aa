//! A lock with a lease and a fencing token, on one key of a linearizable bucket (Burrows: "The Chubby lock service", OSDI
//! 2006, section 2.4, where the token is called a sequencer).

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{EventKind, RequestError};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::options::awaited;
use crate::put::Put;
use crate::transaction::Item;
use crate::watch::Watch;

const LEASE: Duration = Duration::from_secs(10);

/// A shorter lease would not survive a failover, and a longer one would block a dead holder's successors for days.
const LEASES: std::ops::RangeInclusive<Duration> = Duration::from_millis(500)..=Duration::from_secs(24 * 3600);

/// The first and the longest pause between two tries.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The longest wait for an event. A try finds an expired lease sooner than the feed does.
const WATCHED_PAUSE: Duration = Duration::from_secs(1);

/// The acquisition of a lock, from [`Bucket::lock`]. Await it, or call [`send`](Self::send). Waiters have no order.
/// A release wakes them if the bucket has a change feed, and otherwise they poll.
#[derive(Debug)]
#[must_use = "nothing is locked until it is awaited"]
pub struct Acquire {
    claim: Claim,
    wait: Duration,
    on_wait: OnWait,
}

struct OnWait(Box<dyn FnMut(&Error) + Send + Sync>);

impl fmt::Debug for OnWait {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("OnWait(…)")
    }
}

awaited!(Acquire => Result<Lock, Error>);

/// A lock that renews its lease in a task of its own. If it is dropped without [`release`](Self::release), the lock
/// becomes free when the lease ends.
///
/// A paused process outlives any lease, so the guarded resource must refuse a [`token`](Self::token) below the highest
/// one that it has seen.
#[derive(Debug)]
#[must_use = "the lease is renewed only while the lock exists"]
pub struct Lock {
    claim: Claim,
    token: u64,
    /// The renewals drop the sender when the lease is lost.
    held_until: watch::Receiver<Instant>,
    renewals: JoinSet<()>,
}

#[derive(Clone, Debug)]
struct Claim {
    bucket: Bucket,
    name: Bytes,
    /// The value of the key, which no other acquisition has: a random id, and then a space and the holder's value.
    holder: Bytes,
    lease: Duration,
}

/// Who holds a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockHolder {
    /// A random text, which differs for each acquisition.
    pub id: Bytes,
    /// What the holder has passed to [`Acquire::value`].
    pub value: Bytes,
}

impl LockHolder {
    /// Parses the value of a lock's key, as a get or a watch returns it.
    pub fn of(stored: &Bytes) -> Self {
        match stored.iter().position(|byte| *byte == b' ') {
            Some(at) => Self { id: stored.slice(..at), value: stored.slice(at + 1..) },
            None => Self { id: stored.clone(), value: Bytes::new() },
        }
    }
}

impl Bucket {
    /// Acquires the lock with this name, which is a key of this linearizable bucket.
    ///
    /// ```no_run
    /// # async fn example(locks: cartwheel_client::Bucket) -> Result<(), cartwheel_client::Error> {
    /// # async fn write_report(_token: u64) {}
    /// let lock = locks.lock("report").await?;
    /// tokio::select! {
    ///     biased;
    ///     () = lock.lost() => {}
    ///     () = write_report(lock.token()) => {}
    /// }
    /// lock.release().await
    /// # }
    /// ```
    pub fn lock(&self, name: impl AsRef<[u8]>) -> Acquire {
        let name = Bytes::copy_from_slice(name.as_ref());
        let holder = format!("{:?}", self.client().new_request_id()).into();
        let claim = Claim { bucket: self.clone(), name, holder, lease: LEASE };
        Acquire { claim, wait: Duration::MAX, on_wait: OnWait(Box::new(|_| {})) }
    }

    /// Reads who holds a lock; `None` if it is free.
    pub async fn lock_holder(&self, name: impl AsRef<[u8]>) -> Result<Option<LockHolder>, Error> {
        Ok(self.get(name).await?.value()?.map(LockHolder::of))
    }

    /// Waits until the holder of a lock is no longer `known`, and returns the new holder, also after an outage. It reads the
    /// lock five times a second, and may miss a holder in between.
    pub async fn next_lock_holder(
        &self,
        name: impl AsRef<[u8]>,
        known: Option<&LockHolder>,
    ) -> Result<Option<LockHolder>, Error> {
        loop {
            match self.lock_holder(&name).await {
                Ok(holder) if holder.as_ref() != known => return Ok(holder),
                Err(error) if !error.is_transient() => return Err(error),
                _ => sleep(PAUSE_MAX).await,
            }
        }
    }
}

impl Acquire {
    /// Sets what [`Bucket::lock_holder`] tells others while this client holds the lock, such as its address.
    pub fn value(mut self, value: impl AsRef<[u8]>) -> Self {
        self.claim.holder = [&LockHolder::of(&self.claim.holder).id, &b" "[..], value.as_ref()].concat().into();
        self
    }

    /// Sets the time for which a dead holder blocks the lock: 500 ms to a day, and 10 s by default.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.claim.lease = lease;
        self
    }

    /// Gives up after this time with [`Error::LockHeld`], or with the error of the last try. Zero tries once. By default
    /// the acquisition waits for ever, also through outages.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Calls `report` before each wait, with the error of the last try: [`Error::LockHeld`], or that of an outage.
    pub fn on_wait(mut self, report: impl FnMut(&Error) + Send + Sync + 'static) -> Self {
        self.on_wait = OnWait(Box::new(report));
        self
    }

    /// Acquires the lock, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Lock, Error> {
        let Self { claim, wait, on_wait: OnWait(mut on_wait) } = self;
        if !LEASES.contains(&claim.lease) {
            return Err(Error::BadLease { lease: claim.lease });
        }
        let started = Instant::now();
        let mut pause = PAUSE_MIN;
        let mut watch =
            Some(claim.bucket.watch().key(&claim.name).heartbeat(WATCHED_PAUSE / 2).outage_max(Duration::ZERO));
        loop {
            let until = claim.held_until();
            let error = match claim.take().await {
                // Accept the lock only with a third of the lease left, which the first renewal needs.
                Ok(token) if Instant::now() + claim.lease / 3 < until => return Ok(Lock::new(claim, token, until)),
                Ok(_) => Error::LeaseLost,
                Err(error) if has_failed_condition(&error) => Error::LockHeld { waited: started.elapsed() },
                Err(error) if error.is_transient() => error,
                Err(error) => return Err(error),
            };
            let is_held = matches!(error, Error::LockHeld { .. });
            let left = wait.saturating_sub(started.elapsed());
            if left.is_zero() {
                return Err(error);
            }
            on_wait(&error);
            // Wait on the change feed only after a few polls: a new watch asks all nodes.
            if let Some(changes) = watch.as_mut().filter(|_| is_held && pause > 4 * PAUSE_MIN) {
                match tokio::time::timeout(left.min(WATCHED_PAUSE), released(changes)).await {
                    // After a permanent error, such as a bucket without a feed, only poll.
                    Ok(Err(error)) => watch = watch.filter(|_| error.is_transient()),
                    _ => continue,
                }
            }
            let jitter = claim.bucket.client().new_request_id().0[0];
            sleep(left.min(pause / 2 + pause * jitter.into() / 512)).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}

impl Claim {
    /// The end of a lease that is requested now. Its last tenth is left for stopping the work, and for clock drift.
    fn held_until(&self) -> Instant {
        Instant::now() + self.lease * 9 / 10
    }

    fn put(&self) -> Put {
        self.bucket.put(&self.name, self.holder.clone()).ttl(self.lease)
    }

    /// Tries once to acquire the lock, and returns the fencing token.
    async fn take(&self) -> Result<u64, Error> {
        let is_own = |error: &Error| matches!(error.refusal(), Some(RequestError::ConditionFailed { value: Some(value), .. }) if *value == self.holder);
        // Unlike `if_absent`, this condition is refused by a bucket that could grant the lock twice.
        let written = match self.put().if_version(0).await {
            // An earlier try has succeeded, and its reply was lost or late.
            Err(error) if is_own(&error) => self.put().if_value(self.holder.clone()).await?,
            written => written?,
        };
        Ok(written.version.unwrap_or_default())
    }

    /// Renews the lease until it is lost.
    async fn keep(self, held_until: watch::Sender<Instant>) {
        loop {
            let until = *held_until.borrow();
            sleep_until(until - self.lease * 2 / 3).await;
            match timeout_at(until, self.renew()).await {
                // Ignore a renewal that is seen late, as after a process pause: `is_held` may already have been false.
                Ok(Some(next)) if Instant::now() < until => _ = held_until.send_replace(next),
                _ => return,
            }
        }
    }

    /// Renews the lease, retrying transient errors. Returns the new `held_until`; `None` after any other error.
    async fn renew(&self) -> Option<Instant> {
        let mut tries = FuturesUnordered::new();
        // Tries overlap: one at a frozen node must not use up the lease, and one at a slow disk must not be cut short.
        let mut ticks = tokio::time::interval((self.lease / 10).min(Duration::from_secs(1)));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some(outcome) = tries.next() => match outcome {
                    Err(error) if Error::is_transient(&error) => {}
                    outcome => return outcome.ok(),
                },
                _ = ticks.tick() => tries.push(self.try_renewal()),
            }
        }
    }

    async fn try_renewal(&self) -> Result<Instant, Error> {
        let until = self.held_until();
        self.put().if_value(self.holder.clone()).through_any_node().await.map(|_| until)
    }
}

impl Lock {
    fn new(claim: Claim, token: u64, until: Instant) -> Self {
        let (sender, held_until) = watch::channel(until);
        let mut renewals = JoinSet::new();
        renewals.spawn(claim.clone().keep(sender));
        Self { claim, token, held_until, renewals }
    }

    /// The fencing token: above the token of every earlier holder of this lock, and below 2^63. Renewals keep it.
    pub fn token(&self) -> u64 {
        self.token
    }

    /// The item that makes a [transaction](crate::Client::transact) fail unless this lock is still held at its commit.
    pub fn still_held(&self) -> Item {
        self.claim.bucket.item(&self.claim.name).if_value(self.claim.holder.clone())
    }

    /// False for ever once a renewal was refused, or none has succeeded for nine tenths of the lease.
    pub fn is_held(&self) -> bool {
        self.held_until.has_changed().is_ok() && Instant::now() < *self.held_until.borrow()
    }

    /// Waits until the lock is no longer [held](Self::is_held).
    pub async fn lost(&self) {
        let mut held_until = self.held_until.clone();
        while held_until.changed().await.is_ok() {}
    }

    /// Frees the lock, and never that of another holder.
    ///
    /// Fails with [`Error::LeaseLost`] if the lock was lost before, so the work may have overlapped with another holder's.
    /// After any other error, the lock becomes free when its lease ends.
    pub async fn release(mut self) -> Result<(), Error> {
        let was_held = self.is_held();
        let held_until = *self.held_until.borrow();
        self.renewals.abort_all();
        let Claim { bucket, name, holder, .. } = self.claim;
        match bucket.delete(name).if_value(holder).await {
            _ if !was_held => Err(Error::LeaseLost),
            // The key is no longer ours. That is fine if the lease ran out during the release, after the work.
            Err(error) if has_failed_condition(&error) => {
                (Instant::now() >= held_until).then_some(()).ok_or(Error::LeaseLost)
            }
            released => released.map(drop),
        }
    }
}

fn has_failed_condition(error: &Error) -> bool {
    matches!(error.refusal(), Some(RequestError::ConditionFailed { .. }))
}

/// Waits for a batch of the watch without a put of the lock. The first batch is empty if the lock is free already.
async fn released(watch: &mut Watch) -> Result<(), Error> {
    while watch.next().await?.events.iter().any(|event| event.kind == EventKind::Put) {}
    Ok(())
}
