//! Process of one node: start, wait, stop.

use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use cartwheel::config::Config;
use cartwheel_storage::{holds_store, is_open};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::{sleep, timeout};

use super::{ClusterFileError, OWN_SETTINGS, Plan, PlannedNode};
use crate::error::failure::FailureKind;
use crate::node::sources::{self, Setting};
use crate::{files, output};

/// Time for a process to stop by itself: its last commit must reach the disk.
const STOP_WAIT: Duration = Duration::from_secs(10);

/// Length of the log excerpt shown when a process has failed.
const LOG_TAIL_BYTES: u64 = 2000;

pub struct NodeProcess {
    pub node: PlannedNode,
    pub process_id: u32,
    child: Child,
    /// The node's standard input; dropping this pipe stops the node.
    stdin: Option<ChildStdin>,
    log_began: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("can't start {node}: {cause}")]
    Start { node: String, cause: io::Error },
    #[error("{node} ended ({status}); last lines of {}:\n{tail}", .log.display())]
    Ended { node: String, status: ExitStatus, log: PathBuf, tail: String },
}

impl ProcessError {
    /// Whether the process ended because of wrong arguments or configuration.
    pub fn is_usage(&self) -> bool {
        let usage = i32::from(FailureKind::Usage.code());
        matches!(self, Self::Ended { status, .. } if status.code() == Some(usage))
    }
}

/// Whether an environment variable would override a setting that differs per node.
pub fn is_own(variable: &str) -> bool {
    let key = sources::setting_of(variable);
    key.is_some_and(|key| OWN_SETTINGS.contains(&key.as_str()))
}

impl NodeProcess {
    /// Starts a node with this configuration file; `settings` override the file.
    pub fn start(node: &PlannedNode, config: &str, settings: &[Setting]) -> Result<Self, ProcessError> {
        let started = Self::spawn(node, config, settings);
        started.map_err(|cause| ProcessError::Start { node: node.name(), cause })
    }

    fn spawn(node: &PlannedNode, config: &str, settings: &[Setting]) -> io::Result<Self> {
        std::fs::create_dir_all(&node.folder)?;
        files::replace(&node.config_file(), config)?;
        let log = files::append(&node.log_file())?;
        let log_began = log.metadata()?.len();
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("serve").arg("--config").arg(node.config_file());
        command.arg("--stop-on-stdin-close");
        let is_alone = |config: Config| config.is_sole_founder() && config.node.seed.is_empty();
        if Config::from_toml(config).is_ok_and(is_alone) && !holds_store(&node.data_dir()) {
            command.arg("--bootstrap");
        }
        for setting in settings {
            command.arg("--set").arg(setting.to_string());
        }
        for name in std::env::vars_os().map(|(name, _)| name) {
            if is_own(&name.to_string_lossy()) {
                command.env_remove(name);
            }
        }
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        // Each node has its own process group, so Ctrl-C reaches only the parent, which stops the nodes cleanly.
        let mut child = command.process_group(0).spawn()?;
        Ok(Self {
            node: node.clone(),
            process_id: child.id().unwrap_or_default(),
            stdin: child.stdin.take(),
            child,
            log_began,
        })
    }

    /// Waits until the process ends. Returns its status and the end of its log.
    pub async fn ended(&mut self) -> ProcessError {
        let status = self.child.wait().await;
        let node = self.node.name();
        match status {
            Ok(status) => ProcessError::Ended {
                node,
                status,
                log: self.node.log_file(),
                tail: self.log_tail().unwrap_or_default(),
            },
            Err(cause) => ProcessError::Start { node, cause },
        }
    }

    /// Tells the process to stop, and kills the process if it is still running after `STOP_WAIT`.
    pub async fn stop(mut self) {
        drop(self.stdin.take());
        if timeout(STOP_WAIT, self.child.wait()).await.is_err() {
            // An error means that the process has just ended.
            let _ = self.child.kill().await;
        }
    }

    /// The end of the log, without lines of earlier processes.
    fn log_tail(&self) -> io::Result<String> {
        let mut log = std::fs::File::open(self.node.log_file())?;
        let end = log.seek(SeekFrom::End(0))?;
        let tail = end.saturating_sub(LOG_TAIL_BYTES);
        log.seek(SeekFrom::Start(tail.max(self.log_began)))?;
        let mut bytes = Vec::new();
        log.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
    }
}

// Nodes that outlive a killed `cartwheel dev`.
//
// Orphaned nodes stop by themselves, since their standard input is closed. Until they have stopped, they hold their
// stores and ports.

/// Timeout for orphaned nodes to stop; a starting node waits equally long for a locked store.
const WAIT: Duration = Duration::from_secs(10);

/// Interval between checks whether orphaned nodes still have their stores open.
const POLL: Duration = Duration::from_millis(50);

/// Waits until no node of an earlier start has its store open.
pub async fn wait_for_orphans(plan: &Plan) -> Result<(), ClusterFileError> {
    let began = Instant::now();
    let mut is_reported = false;
    while let Some(node) = plan.nodes.iter().find(|node| is_open(&node.data_dir())) {
        let (node, data) = (node.name(), node.data_dir());
        if began.elapsed() >= WAIT {
            return Err(ClusterFileError::NodeRuns { node, data });
        }
        if !is_reported {
            output::note(&format!("{node} of an earlier start is still running: waiting up to {WAIT:?} for it to end"));
            is_reported = true;
        }
        sleep(POLL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_usage_error_of_a_node_is_distinguished_from_other_failures() {
        for (code, usage) in [(2, true), (3, false)] {
            let ended = ProcessError::Ended {
                node: "node-1".to_owned(),
                status: ExitStatus::from_raw(code << 8),
                log: PathBuf::new(),
                tail: String::new(),
            };
            assert_eq!(ended.is_usage(), usage);
        }
    }
}
