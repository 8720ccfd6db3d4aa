//! The processes of a store, with those that they have started.

use std::error::Error;
use std::time::Duration;

use procfs::process::{Process, Stat, all_processes};

/// The ids of running processes.
pub struct Processes(Vec<i32>);

impl Processes {
    /// Parses process ids with commas between them.
    pub fn parse(ids: &str) -> Result<Self, Box<dyn Error>> {
        Ok(Self(ids.split(',').map(str::parse::<i32>).collect::<Result<Vec<_>, _>>()?))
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
        // A process may end while it is read.
        let all = all_processes()?.filter_map(|process| process.as_ref().ok().and_then(stat));
        Ok(all.filter(|stat| self.0.contains(&stat.pid) || self.0.contains(&stat.ppid)).collect())
    }
}

fn stat(process: &Process) -> Option<Stat> {
    process.stat().ok()
}
