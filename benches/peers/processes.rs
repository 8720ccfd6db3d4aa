//! The processes of a store, with those that they have started.

use std::error::Error;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use procfs::process::{Process, Stat, all_processes};

/// Running processes, which end with this value.
#[derive(Default)]
pub struct Processes(Vec<Child>);

impl Processes {
    pub fn start(&mut self, command: &mut Command) -> Result<(), Box<dyn Error>> {
        let quiet = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.0.push(quiet.spawn()?);
        Ok(())
    }

    /// User and system time of all of them.
    pub fn cpu(&self) -> Result<Duration, Box<dyn Error>> {
        let ticks = self.stats()?.iter().map(|stat| stat.utime + stat.stime).sum::<u64>();
        Ok(Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64))
    }

    /// The resident memory of all of them.
    pub fn memory_bytes(&self) -> Result<u64, Box<dyn Error>> {
        let pages = self.stats()?.iter().map(|stat| stat.rss).sum::<u64>();
        Ok(pages * procfs::page_size())
    }

    fn stats(&self) -> Result<Vec<Stat>, Box<dyn Error>> {
        let own: Vec<_> = self.0.iter().map(|child| child.id() as i32).collect();
        // A process may end while it is read.
        let all = all_processes()?.filter_map(|process| process.as_ref().ok().and_then(stat));
        Ok(all.filter(|stat| own.contains(&stat.pid) || own.contains(&stat.ppid)).collect())
    }
}

fn stat(process: &Process) -> Option<Stat> {
    process.stat().ok()
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &self.0 {
            let _ = kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM);
        }
        for child in &mut self.0 {
            let _ = child.wait();
        }
    }
}
