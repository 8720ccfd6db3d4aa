//! Stop reasons of a node.

use std::io::{self, Read};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::{Receiver, Sender, channel};

#[derive(Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A signal, by name.
    Asked(&'static str),
    /// The parent process ended.
    Orphaned,
    /// The node was decommissioned.
    Left,
    Fatal(String),
}

pub struct Stopping {
    reasons: Receiver<StopReason>,
    sender: Sender<StopReason>,
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Stopping {
    /// Starts listening for signals. Must be called within a runtime.
    pub fn new() -> io::Result<Self> {
        // Only the first reason to stop is kept.
        let (sender, reasons) = channel(1);
        Ok(Self {
            reasons,
            sender,
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Callback for the node to report a fatal error.
    pub fn fatal(&self) -> Arc<dyn Fn(&str) + Send + Sync> {
        let sender = self.sender.clone();
        Arc::new(move |cause| {
            let _ = sender.try_send(StopReason::Fatal(cause.to_owned()));
        })
    }

    /// Also stops the node when standard input is closed. The parent process holds the other end of the pipe, which the
    /// operating system closes even if the parent is killed.
    pub fn with_stdin(&self) -> io::Result<()> {
        let sender = self.sender.clone();
        let watch = thread::Builder::new().name("stdin".to_owned());
        watch.spawn(move || {
            let mut ignored = [0; 256];
            while matches!(io::stdin().read(&mut ignored), Ok(1..)) {}
            let _ = sender.try_send(StopReason::Orphaned);
        })?;
        Ok(())
    }

    /// Waits for the first reason to stop the node.
    pub async fn reason(&mut self) -> StopReason {
        loop {
            tokio::select! {
                biased;
                Some(reason) = self.reasons.recv() => return reason,
                _ = self.interrupt.recv() => return StopReason::Asked("SIGINT"),
                _ = self.terminate.recv() => return StopReason::Asked("SIGTERM"),
                // Log rotation and a closed terminal send this signal, and neither means a stop.
                Some(()) = self.hangup.recv() => {
                    tracing::info!("the node got SIGHUP, and keeps running: SIGTERM stops it");
                }
            }
        }
    }
}

/// Sleeps during startup, before the node has a runtime. Returns whether a signal ended the sleep.
pub fn is_stopped_within(time: Duration) -> bool {
    actix_rt::Runtime::new().is_ok_and(|runtime| {
        runtime.block_on(async {
            let Ok(mut stopping) = Stopping::new() else {
                return true;
            };
            tokio::time::timeout(time, stopping.reason()).await.is_ok()
        })
    })
}
