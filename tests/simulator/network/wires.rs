//! Connections that break while both hosts live.
//!
//! One end breaks: at once, or as its host writes to it the next time, of which a part is sent then.
//! The other end finds that the connection was closed, or reset where it was being read: a reset may
//! overtake what was sent before, as TCP's does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::TcpStream;

use super::links::Links;
use super::outages::Outages;
use crate::dice::Dice;

/// What an end takes that nobody breaks.
const WHOLE: usize = usize::MAX;

/// The most that an end which breaks as it is written to still takes, in bytes: a frame has a
/// header of 20, and mostly a body of less than a hundred.
const TORN_LEN_MAX: u64 = 120;

/// Both ends of all connections of a run, and the faults between its hosts.
#[derive(Clone, Default)]
pub struct Wires {
    shared: Arc<Shared>,
    /// The faults between hosts.
    pub(crate) links: Links,
}

/// By whose end it is, and who is at the other.
type Ends = BTreeMap<(String, String), Vec<Weak<Cut>>>;

#[derive(Default)]
struct Shared {
    ends: Mutex<Ends>,
    /// The pairs of a host and another host to which it can't connect.
    blocked: Mutex<BTreeSet<(String, String)>>,
    /// The bytes that each host has sent to each other host.
    sent: Mutex<BTreeMap<(String, String), Arc<AtomicU64>>>,
    outages: Outages,
    backlogs: Backlogs,
    counts: Counts,
}

/// How often something happened that must happen sometimes.
#[derive(Default)]
pub(super) struct Counts {
    broken: AtomicU64,
    torn: AtomicU64,
    /// Connects that a machine refused whose node had ended.
    pub refused: AtomicU64,
    /// Connects that were given up because a cut lost them.
    pub unanswered_over_cut: AtomicU64,
    /// Connects that were given up because the other machine had no power.
    pub unanswered_by_dark: AtomicU64,
}

/// How much more an end takes before it is broken.
struct Cut {
    left: AtomicUsize,
    /// Whether the other host has opened the connection.
    is_accepted: bool,
    /// Whether what has arrived stays unread.
    is_stalled: AtomicBool,
    sent: Arc<AtomicU64>,
    reader: AtomicWaker,
    writer: AtomicWaker,
    shared: Arc<Shared>,
}

impl Wires {
    pub(super) fn backlogs(&self) -> &Backlogs {
        &self.shared.backlogs
    }

    /// One end of a connection, as the host has it that calls.
    pub(super) fn end(&self, stream: TcpStream, is_accepted: bool) -> io::Result<Wire> {
        let ends = (host(stream.local_addr()?)?, host(stream.peer_addr()?)?);
        let cut = Arc::new(Cut {
            left: AtomicUsize::new(WHOLE),
            is_accepted,
            is_stalled: AtomicBool::new(false),
            sent: Arc::clone(self.shared.sent().entry(ends.clone()).or_default()),
            reader: AtomicWaker::new(),
            writer: AtomicWaker::new(),
            shared: Arc::clone(&self.shared),
        });
        let mut all = self.shared.ends();
        let cuts = all.entry(ends).or_default();
        cuts.retain(|cut| cut.strong_count() > 0);
        cuts.push(Arc::downgrade(&cut));
        Ok(Wire { stream, cut })
    }

    pub(crate) fn bytes_sent(&self, from: &str, to: &str) -> u64 {
        self.shared.sent().get(&(from.to_owned(), to.to_owned())).map_or(0, |sent| sent.load(Ordering::Relaxed))
    }

    /// The hosts on which no node runs.
    pub(crate) fn outages(&self) -> &Outages {
        &self.shared.outages
    }

    pub(super) fn counts(&self) -> &Counts {
        &self.shared.counts
    }

    /// Breaks each connection between two hosts at the end of one of them: now, or as it is written
    /// to the next time.
    pub(crate) fn cut(&self, one: &str, other: &str, dice: &mut Dice) {
        let (own, peer) = if dice.one_in(2) { (one, other) } else { (other, one) };
        let ends = (own.to_owned(), peer.to_owned());
        let cuts = self.shared.ends().get(&ends).cloned();
        for cut in cuts.iter().flatten().filter_map(Weak::upgrade) {
            if dice.one_in(2) { cut.now() } else { cut.after(dice.between(1, TORN_LEN_MAX)) }
        }
    }

    /// Stalls what a host sends over the connections that it has opened to another one, or ends that.
    pub(crate) fn stall(&self, from: &str, to: &str, is_stalled: bool) {
        let ends = (to.to_owned(), from.to_owned());
        let cuts = self.shared.ends().get(&ends).cloned();
        let cuts = cuts.iter().flatten().filter_map(Weak::upgrade);
        cuts.filter(|cut| cut.is_accepted).for_each(|cut| cut.stall(is_stalled));
    }

    /// Stalls the connections that a host has opened to another one, and loses its further connects.
    pub(crate) fn block(&self, from: &str, to: &str) {
        self.shared.blocked().insert((from.to_owned(), to.to_owned()));
        self.stall(from, to, true);
    }

    pub(crate) fn unblock(&self, from: &str, to: &str) {
        self.shared.blocked().remove(&(from.to_owned(), to.to_owned()));
        self.stall(from, to, false);
    }

    pub(super) fn is_blocked(&self, from: &str, to: &str) -> bool {
        self.shared.blocked().contains(&(from.to_owned(), to.to_owned()))
    }

    /// Nothing breaks any more that has not yet.
    pub(crate) fn mend(&self) {
        self.shared.blocked().clear();
        for cut in self.shared.ends().values().flatten().filter_map(Weak::upgrade) {
            cut.stall(false);
            if !cut.is_broken() {
                cut.left.store(WHOLE, Ordering::Relaxed);
            }
        }
    }

    /// How often something happened that must happen sometimes.
    pub(crate) fn met(&self) -> [(&'static str, u64); 5] {
        let counts = &self.shared.counts;
        let met = [
            ("a connection that was broken", &counts.broken),
            ("a connection that broke as it was written to", &counts.torn),
            ("a connect that was refused since the node had ended", &counts.refused),
            ("a connect that a cut left unanswered", &counts.unanswered_over_cut),
            ("a connect that a machine without power left unanswered", &counts.unanswered_by_dark),
        ];
        met.map(|(what, count)| (what, count.load(Ordering::Relaxed)))
    }
}

fn host(address: SocketAddr) -> io::Result<String> {
    let host = turmoil::reverse_lookup(address.ip());
    host.ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

impl Shared {
    fn sent(&self) -> MutexGuard<'_, BTreeMap<(String, String), Arc<AtomicU64>>> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn blocked(&self) -> MutexGuard<'_, BTreeSet<(String, String)>> {
        self.blocked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ends(&self) -> MutexGuard<'_, Ends> {
        self.ends.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cut {
    fn left(&self) -> usize {
        self.left.load(Ordering::Relaxed)
    }

    fn is_broken(&self) -> bool {
        self.left() == 0
    }

    fn stall(&self, is_stalled: bool) {
        if self.is_stalled.swap(is_stalled, Ordering::Relaxed) {
            self.reader.wake();
        }
    }

    fn now(&self) {
        if self.left.swap(0, Ordering::Relaxed) > 0 {
            self.shared.counts.broken.fetch_add(1, Ordering::Relaxed);
        }
        self.reader.wake();
        self.writer.wake();
    }

    fn after(&self, bytes: u64) {
        if !self.is_broken() {
            let bytes = usize::try_from(bytes).unwrap_or(1);
            self.left.store(bytes, Ordering::Relaxed);
        }
    }

    fn has_written(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
        match self.left() {
            WHOLE => {}
            left if left <= bytes => {
                self.now();
                self.shared.counts.torn.fetch_add(1, Ordering::Relaxed);
            }
            left => self.left.store(left - bytes, Ordering::Relaxed),
        }
    }
}

/// One end of a connection.
pub(crate) struct Wire {
    stream: TcpStream,
    cut: Arc<Cut>,
}

impl Wire {
    /// How much it takes.
    fn takes(&self) -> io::Result<usize> {
        match self.cut.left() {
            0 => Err(io::ErrorKind::ConnectionReset.into()),
            left => Ok(left),
        }
    }
}

impl AsyncRead for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.cut.reader.register(context.waker());
        self.takes()?;
        if self.cut.is_stalled.load(Ordering::Relaxed) {
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.cut.writer.register(context.waker());
        let takes = self.takes()?.min(bytes.len());
        let written = Pin::new(&mut self.stream).poll_write(context, &bytes[..takes]);
        if let Poll::Ready(Ok(written)) = written {
            self.cut.has_written(written);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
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

    pub fn leave(&self, port: (IpAddr, u16)) {
        self.counts().entry(port).and_modify(|count| *count = count.saturating_sub(1));
    }

    pub fn clear(&self, port: (IpAddr, u16)) {
        self.counts().remove(&port);
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<(IpAddr, u16), u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
