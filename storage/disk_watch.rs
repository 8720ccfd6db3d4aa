//! Samples a store's disk usage, and keeps a ballast file that is removed to let the store open on a full disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cartwheel::store::{DiskPressure, DiskUsage};
use nix::sys::statvfs::statvfs;

/// The interval between samples of the disk usage. A node writes at most a few megabytes in this time.
const SAMPLE_EVERY: Duration = Duration::from_millis(50);

/// The files are listed once per this many samples.
const SAMPLES_PER_LISTING: u32 = 20;

const BALLAST: &str = "cartwheel.ballast";

/// The bytes that opening a store writes besides the tables recovered from its logs: options, manifest, a new log.
const OPENING_BYTES: u64 = 2 << 20;

/// The most that a flush and a compaction write together before they free any space.
const WORK_BYTES_MAX: u64 = 1700 << 20;

#[derive(Clone, Copy, Default)]
struct Sizes {
    tables: u64,
    logs: u64,
}

impl Sizes {
    /// The space that background work may still take: a flush copies the logs, and compactions then copy all tables.
    fn work_bytes(self, compactions: u16) -> u64 {
        (self.tables + 2 * self.logs).min(WORK_BYTES_MAX * u64::from(compactions))
    }
}

pub(crate) struct DiskWatch {
    path: PathBuf,
    /// The free bytes below which puts are refused; zero selects the default.
    reserve_bytes: u64,
    /// The most compactions at a time.
    compactions: u16,
    usage: Mutex<DiskUsage>,
}

impl DiskWatch {
    /// Takes the first sample of the disk usage, and removes the ballast file if the disk is full.
    pub(crate) fn open(path: &Path, reserve_bytes: u64, compactions: u16) -> io::Result<Self> {
        let watch = Self { path: path.to_owned(), reserve_bytes, compactions, usage: Mutex::default() };
        watch.sample(Sizes::default())?;
        if watch.is_full() && fs::remove_file(path.join(BALLAST)).is_ok() {
            tracing::warn!("the disk is full: removed {BALLAST} to open the store");
        }
        watch.sample(watch.sizes()?)?;
        Ok(watch)
    }

    pub(crate) fn usage(&self) -> DiskUsage {
        *self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.usage().pressure() >= DiskPressure::Full
    }

    /// Samples the disk usage until the sender of `closed` is dropped.
    pub(crate) fn run(&self, closed: &Receiver<()>) {
        let (mut logged, mut sizes) = (DiskPressure::Normal, self.sizes().unwrap_or_default());
        for sample in (1..=SAMPLES_PER_LISTING).cycle() {
            if closed.recv_timeout(SAMPLE_EVERY) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            let lists = sample == SAMPLES_PER_LISTING;
            // Near the low watermark, list a small store at every sample: its few files change its work bytes quickly.
            let is_near = self.usage().transfer_capacity() < WORK_BYTES_MAX && sizes.work_bytes(1) < WORK_BYTES_MAX;
            if lists || is_near {
                sizes = self.sizes().unwrap_or(sizes);
            }
            let mut sampled = self.sample(sizes);
            if lists {
                sampled = sampled.and_then(|()| self.grow_ballast(sizes));
            }
            if let (Err(error), true) = (sampled, lists) {
                tracing::warn!(%error, "could not measure the disk, or grow its ballast");
            }
            let usage @ DiskUsage { free_bytes, reserve_bytes, .. } = self.usage();
            if std::mem::replace(&mut logged, usage.pressure()) != logged {
                tracing::warn!(free_bytes, reserve_bytes, "the disk has passed a watermark: {logged}");
            }
        }
    }

    fn sample(&self, sizes: Sizes) -> io::Result<()> {
        let system = statvfs(&self.path)?;
        // The integer types of the file system's block counts differ between platforms.
        let bytes = |blocks: u128| u64::try_from(blocks * u128::from(system.fragment_size())).unwrap_or(u64::MAX);
        let reserve_bytes = match self.reserve_bytes {
            0 => DiskUsage::default_reserve(bytes(system.blocks().into())),
            configured => configured,
        };
        let free_bytes = bytes(system.blocks_available().into());
        let usage = DiskUsage {
            data_bytes: sizes.tables + sizes.logs,
            free_bytes: free_bytes.saturating_sub(sizes.work_bytes(self.compactions)),
            reserve_bytes,
        };
        *self.usage.lock().unwrap_or_else(PoisonError::into_inner) = usage;
        Ok(())
    }

    fn sizes(&self) -> io::Result<Sizes> {
        Ok(Sizes { tables: self.size_of(&["sst", "blob"])?, logs: self.size_of(&["log"])? })
    }

    /// Grows the ballast file to the size that opening the store would write. The ballast never shrinks, because freeing
    /// blocks delays syncs.
    fn grow_ballast(&self, sizes: Sizes) -> io::Result<()> {
        let (size, needed) = (self.size_of(&["ballast"])?, sizes.logs + OPENING_BYTES);
        let growth = needed.next_multiple_of(OPENING_BYTES).saturating_sub(size);
        // Grow only if the disk stays above the low watermark.
        if (1..self.usage().transfer_capacity()).contains(&growth) {
            let file = File::options().create(true).append(true).open(self.path.join(BALLAST))?;
            allocate(&file, size + growth)?;
        }
        Ok(())
    }

    fn size_of(&self, extensions: &[&str]) -> io::Result<u64> {
        let files = fs::read_dir(&self.path)?.flatten();
        let is_counted = |path: PathBuf| path.extension().is_some_and(|own| extensions.iter().any(|kind| own == *kind));
        // RocksDB may have removed a file since the listing.
        let sizes = files.filter(|file| is_counted(file.path())).flat_map(|file| file.metadata());
        Ok(sizes.map(|file| file.len()).sum())
    }
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, len: u64) -> io::Result<()> {
    Ok(nix::fcntl::posix_fallocate(file, 0, len.cast_signed())?)
}

#[cfg(not(target_os = "linux"))]
fn allocate(mut file: &File, len: u64) -> io::Result<()> {
    let growth = len.saturating_sub(file.metadata()?.len());
    io::copy(&mut io::Read::take(io::repeat(0), growth), &mut file).map(drop)
}
