//! The memory available to this process: its container's limit, or the machine's total.

use std::path::Path;
use std::{fs, io};

use super::ServeError;

/// Mount points of cgroup v2 and v1.
const GROUPS: &str = "/sys/fs/cgroup";
const OLD_GROUPS: &str = "/sys/fs/cgroup/memory";

/// The machine's memory in bytes, or the container's memory limit if that limit is lower.
pub fn present_memory() -> Result<u64, ServeError> {
    let machine = total(&fs::read_to_string("/proc/meminfo")?);
    let machine = machine.ok_or_else(|| io::Error::other("/proc/meminfo has no MemTotal"))?;
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Ok(limits(&groups).fold(machine, u64::min))
}

/// The total in `/proc/meminfo`.
fn total(info: &str) -> Option<u64> {
    let line = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib = line.trim().strip_suffix(" kB")?;
    Some(kib.parse::<u64>().ok()? * 1024)
}

/// The memory limits of this process's cgroups and their ancestors. `groups` has `id:controllers:path` lines.
fn limits(groups: &str) -> impl Iterator<Item = u64> {
    let groups = groups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        match controllers {
            "" => Some((GROUPS, "memory.max", path)),
            "memory" => Some((OLD_GROUPS, "memory.limit_in_bytes", path)),
            _ => None,
        }
    });
    groups.flat_map(|(root, file, path)| {
        let around = Path::new(path).ancestors();
        // "max" does not parse as a number: it means no limit.
        around.filter_map(move |group| {
            let group = group.strip_prefix("/").unwrap_or(group);
            let limit = fs::read_to_string(Path::new(root).join(group).join(file));
            limit.ok()?.trim().parse().ok()
        })
    })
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
}
