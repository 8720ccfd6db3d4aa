//! A repository in a local directory. The local store of `object_store` is not used: a backup needs synced files that
//! only their owner can read, and must not be led out of its directory by a symbolic link.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_backup::{Files, Storage};
use futures::future::LocalBoxFuture;
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, renameat};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{UnlinkatFlags, unlinkat};
use walkdir::WalkDir;

use crate::walk_error;

/// Far more than the longest record, and than the manifest of the most slices.
const FILE_LEN_MAX: u64 = 8 << 30;

pub struct Directory(PathBuf);

impl Directory {
    /// Creates a missing directory if that is allowed, but never its parent, which may be a disk that is not mounted.
    pub fn open(root: &Path, is_new_allowed: bool) -> io::Result<Self> {
        if is_new_allowed && !root.exists() {
            let parent = root.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
            let missing = |cause| {
                io::Error::other(format!("{}: {cause}; mount the disk, or create that directory", parent.display()))
            };
            let parent = File::open(parent).map_err(missing)?;
            DirBuilder::new().mode(0o700).create(root)?;
            parent.sync_all()?;
        }
        fs::read_dir(root).map(|_| Self(root.to_owned()))
    }

    fn blocking<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path, &str) -> io::Result<T> + Send + 'static,
    ) -> LocalBoxFuture<'static, io::Result<T>> {
        let (root, name) = (self.0.clone(), name.to_owned());
        Box::pin(async { tokio::task::spawn_blocking(move || work(&root, &name)).await? })
    }
}

impl Storage for Directory {
    fn read(&self, file: &str) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        self.blocking(file, |root, file| match read(root, file) {
            // A bad sector, a failed checksum of the file system, or a symbolic link.
            Err(error)
                if matches!(
                    error.raw_os_error().map(Errno::from_raw),
                    Some(Errno::EIO | Errno::EBADMSG | Errno::ELOOP)
                ) =>
            {
                Err(io::Error::new(ErrorKind::InvalidData, error))
            }
            read => read.map(Bytes::from),
        })
    }

    fn write(&self, file: &str, bytes: Bytes) -> LocalBoxFuture<'_, io::Result<u64>> {
        self.blocking(file, move |root, file| write(root, file, &bytes).map(|()| bytes.len() as u64))
    }

    fn remove(&self, file: &str) -> LocalBoxFuture<'_, io::Result<()>> {
        self.blocking(file, |root, file| match remove(root, file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    fn list(&self, folder: &str) -> LocalBoxFuture<'_, io::Result<Files>> {
        self.blocking(folder, list)
    }
}

fn read(root: &Path, file: &str) -> io::Result<Vec<u8>> {
    let (folder, name) = file.rsplit_once('/').unwrap_or(("", file));
    // Opening a named pipe would block.
    let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    let mut file = File::from(openat(open_folder(root, folder, false)?, name, flags, Mode::empty())?);
    let (metadata, mut bytes) = (file.metadata()?, Vec::new());
    if !metadata.is_file() || metadata.len() > FILE_LEN_MAX {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            format!("it is no regular file of at most {FILE_LEN_MAX} bytes"),
        ));
    }
    file.read_to_end(&mut bytes).map(|_| bytes)
}

fn write(root: &Path, file: &str, bytes: &[u8]) -> io::Result<()> {
    let (folder, name) = file.rsplit_once('/').unwrap_or(("", file));
    let (folder, partial) = (open_folder(root, folder, true)?, format!("{name}.{:08x}.partial", rand::random::<u32>()));
    let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
    let mut file = File::from(openat(&folder, &*partial, flags, Mode::S_IRUSR | Mode::S_IWUSR)?);
    file.write_all(bytes)?;
    file.sync_all()?;
    renameat(&folder, &*partial, &folder, name)?;
    folder.sync_all()
}

/// Removes a file durably, and the folder of its backup if that becomes empty.
fn remove(root: &Path, file: &str) -> io::Result<()> {
    let (path, name) = file.rsplit_once('/').unwrap_or(("", file));
    let folder = open_folder(root, path, false)?;
    unlinkat(&folder, name, UnlinkatFlags::NoRemoveDir)?;
    folder.sync_all()?;
    if let Some((parent, name)) = path.rsplit_once('/') {
        // Only an empty folder is removed, so an error is the usual outcome.
        let _ = unlinkat(open_folder(root, parent, false)?, name, UnlinkatFlags::RemoveDir);
    }
    Ok(())
}

fn list(root: &Path, folder: &str) -> io::Result<Files> {
    let mut files = Files::new();
    for entry in WalkDir::new(root.join(folder)) {
        let entry = entry.and_then(|entry| Ok((entry.metadata()?, entry.into_path())));
        match entry.map_err(walk_error::with_cause) {
            Ok((metadata, path)) if metadata.is_file() => {
                let name = path.strip_prefix(root).unwrap_or(&path);
                files.insert(name.to_string_lossy().into_owned(), metadata.len());
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

/// Opens a folder below the root, through no symbolic link.
fn open_folder(root: &Path, path: &str, creates: bool) -> io::Result<File> {
    let mut folder = File::open(root)?;
    for name in path.split_terminator('/') {
        match creates.then(|| mkdirat(&folder, name, Mode::S_IRWXU)) {
            // Another thread may have created the folder just now, and a power cut could lose it with its synced files.
            Some(Ok(()) | Err(Errno::EEXIST)) => folder.sync_all()?,
            Some(Err(error)) => return Err(error.into()),
            None => {}
        }
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        folder = match openat(&folder, name, flags, Mode::empty()) {
            Err(Errno::ENOTDIR | Errno::ELOOP) => {
                return Err(io::Error::other(format!("{name} is a symbolic link or a file, and must be a directory")));
            }
            opened => opened?.into(),
        };
    }
    Ok(folder)
}
