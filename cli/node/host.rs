//! The process of a node and its host: facts for the status, log, limits of memory and open files, restart.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs, io, iter};

use cartwheel::admission::{FileBudget, FileNeeds};
use cartwheel_actors::HostFacts;
use clap::ValueEnum;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tracing_subscriber::EnvFilter;

use super::ServeError;
use crate::process_time;

const POLL: Duration = Duration::from_secs(2);

pub struct Host {
    file_system: String,
    has_bad_configuration: AtomicBool,
}

impl Host {
    /// `file_system` is that of the data directory, which never changes.
    pub fn new(file_system: String) -> Self {
        Self { file_system, has_bad_configuration: AtomicBool::new(false) }
    }

    /// Checks until the process ends whether the configuration still loads, on a thread of its own: a read may block.
    pub fn watch(self: &Arc<Self>, would_load: impl Fn() -> bool + Send + 'static) -> std::io::Result<()> {
        let host = Arc::clone(self);
        let watch = move || loop {
            std::thread::sleep(POLL);
            host.has_bad_configuration.store(!would_load(), Ordering::Relaxed);
        };
        std::thread::Builder::new().name("configuration".to_owned()).spawn(watch).map(drop)
    }
}

impl HostFacts for Host {
    fn version(&self) -> String {
        env!("CARGO_PKG_VERSION").to_owned()
    }

    fn process_id(&self) -> u32 {
        std::process::id()
    }

    fn cpu_us(&self) -> u64 {
        process_time::cpu_us()
    }

    fn has_bad_configuration(&self) -> bool {
        self.has_bad_configuration.load(Ordering::Relaxed)
    }

    fn file_system(&self) -> String {
        self.file_system.clone()
    }
}
/// Log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// For people
    Text,
    /// For collectors: one JSON object per line
    Json,
}

/// Starts the log at level info, unless RUST_LOG sets another filter.
pub fn start_logs(format: LogFormat) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    // No filter turns the audit log off.
    let filter = "audit=info".parse().into_iter().fold(filter, EnvFilter::add_directive);
    let builder = tracing_subscriber::fmt().with_env_filter(filter);
    let builder = builder.with_writer(io::stderr).with_ansi(false);
    match format {
        LogFormat::Text => builder.init(),
        LogFormat::Json => builder.json().init(),
    }
}

// The restart of a node whose store has failed on a full disk.
//
// A failed store accepts no write until it is reopened, and a service manager soon stops restarting a failing node.
// The process therefore re-executes itself, and retries opening the store until there is space.

/// Flags that apply to one start only, and are dropped on a restart.
const ONCE: [&str; 2] = ["--accept-lost-writes", "--bootstrap"];

/// Re-executes this program in the current process. Returns only if the exec fails.
pub fn restart() -> io::Error {
    let words = env::args_os().skip(1).filter(|word| ONCE.iter().all(|flag| word != flag));
    // The file of the program may have been replaced since the start.
    let program = if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { env::current_exe() };
    match program {
        Ok(program) => Command::new(program).arg0(env::args_os().next().unwrap_or_default()).args(words).exec(),
        Err(error) => error,
    }
}

// The limit of open files, which the process raises as far as allowed. The store's file descriptors are
// reserved first, and client connections get the rest.

/// The highest limit that Linux allows by default. A store with an ample budget never closes a table, so it gets all.
const FILES_WANTED: u64 = 1024 * 1024;

/// Raises this process's limit of open files, and divides the limit between the store and connections.
pub fn divide_open_files(needs: &FileNeeds) -> Result<FileBudget, ServeError> {
    let (before, hard) = getrlimit(Resource::RLIMIT_NOFILE).map_err(io::Error::from)?;
    let limit = raised(before, hard);
    let budget = needs.divide(limit)?;
    let FileBudget { connections, store, node } = budget;
    tracing::info!(
        limit,
        before,
        store,
        node,
        connections,
        "open files divided between the store, the node and client connections"
    );
    if connections < needs.connections_max {
        tracing::warn!(
            connections,
            wanted = needs.connections_max,
            needed_limit = needs.limit_for(needs.connections_max),
            "too few open files for all client and HTTP connections: raise the hard limit (ulimit -Hn, LimitNOFILE)"
        );
    }
    Ok(budget)
}

/// Raises the limit of open files and returns the result. Some systems refuse limits below their hard limit, so a
/// refused limit is halved.
fn raised(soft: u64, hard: u64) -> u64 {
    iter::successors(Some(FILES_WANTED.min(hard)), |limit| Some(limit / 2))
        .take_while(|limit| *limit > soft)
        .find(|limit| setrlimit(Resource::RLIMIT_NOFILE, *limit, hard).is_ok())
        .unwrap_or(soft)
}

/// The mount point of the cgroups.
const GROUPS: &str = "/sys/fs/cgroup";

/// The machine's memory in bytes, or the container's memory limit if that limit is lower.
pub fn present_memory() -> Result<u64, ServeError> {
    let machine = total(&fs::read_to_string("/proc/meminfo")?);
    let machine = machine.ok_or_else(|| io::Error::other("/proc/meminfo has no MemTotal"))?;
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Ok(limits(Path::new(GROUPS), &groups).into_iter().fold(machine, u64::min))
}

/// The total in `/proc/meminfo`.
fn total(info: &str) -> Option<u64> {
    let line = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib = line.trim().strip_suffix(" kB")?;
    Some(kib.parse::<u64>().ok()? * 1024)
}

/// The memory limits of this process's cgroups and their ancestors. `groups` has `id:controllers:path` lines.
fn limits(mount: &Path, groups: &str) -> Vec<u64> {
    let mut limits = Vec::new();
    for line in groups.lines() {
        let (root, files, path): (_, &[&str], _) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            // Above `memory.high`, the kernel throttles the process until it is as good as dead.
            [_, "", path] => (mount.to_owned(), &["memory.max", "memory.high"], path),
            [_, "memory", path] => (mount.join("memory"), &["memory.limit_in_bytes"], path),
            _ => continue,
        };
        for group in Path::new(path.trim_start_matches('/')).ancestors() {
            for file in files {
                // "max" does not parse as a number: it means no limit.
                let limit = fs::read_to_string(root.join(group).join(file)).unwrap_or_default();
                limits.extend(limit.trim().parse::<u64>());
            }
        }
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_is_read_in_bytes() {
        let info = "MemTotal:       24689764 kB\nMemFree:        10 kB\n";
        assert_eq!(total(info), Some(24_689_764 * 1024));
        assert_eq!(total("MemFree: 10 kB"), None);
    }

    #[test]
    fn this_machine_has_memory() {
        assert!(present_memory().unwrap() > 1 << 20);
    }

    #[test]
    fn the_soft_and_the_hard_limit_of_every_enclosing_group_count() {
        let mount = tempfile::tempdir().unwrap();
        fs::create_dir_all(mount.path().join("a/b")).unwrap();
        for (file, limit) in [("a/memory.max", "900\n"), ("a/b/memory.max", "max\n"), ("a/b/memory.high", "700\n")] {
            fs::write(mount.path().join(file), limit).unwrap();
        }
        assert_eq!(limits(mount.path(), "0::/a/b\n"), [700, 900]);
    }
}
