//! Finds the file system of a path, which is needed to interpret disk benchmarks.

use std::path::Path;

/// The file system under a path, `ext4` or `tmpfs` for example; `unknown` for a rare one.
pub fn file_system_of(path: &Path) -> String {
    name_of(path).unwrap_or("unknown").to_owned()
}

#[cfg(target_os = "linux")]
fn name_of(path: &Path) -> Option<&'static str> {
    // The magic numbers of statfs(2).
    let known = [
        (0xef53, "ext4"),
        (0x5846_5342, "xfs"),
        (0x9123_683e, "btrfs"),
        (0x2fc1_2fc1, "zfs"),
        (0x0102_1994, "tmpfs"),
        (0x794c_7630, "overlay"),
        (0x6969, "nfs"),
    ];
    let magic = nix::sys::statfs::statfs(path).ok()?.filesystem_type().0 as u32;
    known.into_iter().find_map(|(known, name)| (known == magic).then_some(name))
}

#[cfg(not(target_os = "linux"))]
fn name_of(_: &Path) -> Option<&'static str> {
    None
}
