//! The descendants of this process, which Linux lists in procfs. Other systems reach only a process group.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use tokio::time::{Instant, sleep};

use crate::output;

/// The time that killed processes get to end, after which they are reported and polled less often.
const PATIENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(2);

/// The processes of a command: its process group, and the descendants of this process.
pub struct Descendants {
    group: Pid,
    /// The children that this process had before the command, such as the `tee` of a shell's redirection.
    spared: Vec<Pid>,
}

struct Process {
    id: Pid,
    parent: Pid,
    group: Pid,
}

impl Descendants {
    /// Makes this process a child subreaper, so that no later descendant can leave its tree by a double fork.
    pub fn adopt(group: Pid) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        nix::sys::prctl::set_child_subreaper(true)?;
        let spared = descendants_without(&[]).iter().map(|process| process.id).collect();
        Ok(Self { group, spared })
    }

    /// Sends a signal to each process once. Returns the descendants, zombies included.
    pub fn send(&self, signal: Signal) -> Vec<Pid> {
        let descendants = descendants_without(&self.spared);
        // A process may have ended meanwhile, or be stopped by a read from the terminal.
        let _ = killpg(self.group, signal).and(killpg(self.group, Signal::SIGCONT));
        for process in &descendants {
            if process.group != self.group {
                let _ = kill(process.id, signal).and(kill(process.id, Signal::SIGCONT));
            }
        }
        descendants.iter().map(|process| process.id).collect()
    }

    /// Kills all processes, and waits for their end, also if they belong to another user and can't be killed.
    ///
    /// A process may fork between the listing and the signal. Its orphan is not missed: a dead child stays listed until
    /// this process reaps it, so another round follows.
    pub async fn kill(&self) {
        let began = Instant::now();
        let mut pause = POLL;
        loop {
            let left = self.send(Signal::SIGKILL);
            let Some(first) = left.first() else {
                return;
            };
            if pause == POLL && began.elapsed() > PATIENCE {
                output::note(&format!("cartwheel: can't kill process {first} of the command: waiting for its end"));
                pause = PATIENCE;
            }
            sleep(pause).await;
            for id in left {
                // This fails for a process that is not a child yet.
                let _ = waitpid(id, Some(WaitPidFlag::WNOHANG));
            }
        }
    }
}

/// The descendants of this process, without the `spared` processes and their descendants.
fn descendants_without(spared: &[Pid]) -> Vec<Process> {
    let mut children: BTreeMap<Pid, Vec<Process>> = BTreeMap::new();
    for process in all_processes() {
        if !spared.contains(&process.id) {
            children.entry(process.parent).or_default().push(process);
        }
    }
    let mut found = Vec::new();
    let mut parents = vec![Pid::this()];
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            parents.push(child.id);
            found.push(child);
        }
    }
    found
}

fn all_processes() -> Vec<Process> {
    // The procfs of another PID namespace has the same numbers for other processes.
    let is_own = fs::read_link("/proc/self").is_ok_and(|own| own.as_os_str() == &*Pid::this().to_string());
    let mut processes = Vec::new();
    if is_own && let Ok(entries) = fs::read_dir("/proc") {
        for entry in entries.flatten() {
            // Skip the entries that are not processes, and the processes that have just ended.
            if let Ok(id) = entry.file_name().to_string_lossy().parse()
                && let Ok(stat) = fs::read(entry.path().join("stat"))
            {
                processes.extend(parse_stat(Pid::from_raw(id), &stat));
            }
        }
    }
    processes
}

/// Parses `ID (NAME) STATE PARENT GROUP …`. The name may have any bytes, also spaces and parentheses.
fn parse_stat(id: Pid, stat: &[u8]) -> Option<Process> {
    let stat = String::from_utf8_lossy(stat);
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(1);
    let parent = Pid::from_raw(fields.next()?.parse().ok()?);
    let group = Pid::from_raw(fields.next()?.parse().ok()?);
    Some(Process { id, parent, group })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_can_not_hide_behind_its_name() {
        let process = parse_stat(Pid::from_raw(9), b"9 (\xff) S 1 1 (x) S 7 8 8 0 -1").unwrap();
        assert_eq!((process.parent.as_raw(), process.group.as_raw()), (7, 8));
    }
}
