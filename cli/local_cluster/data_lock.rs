//! Lock on the data of a local cluster: one `cartwheel dev` at a time.
//!
//! Without the lock, a second `cartwheel dev` would overwrite the running nodes' ports and write into their logs.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::Path;

use super::ClusterFileError;

/// The lock file, which holds the process id of the lock's holder. The file is never removed, or one process could lock
/// the removed file while another process locks a new file.
const FILE: &str = "dev.lock";

/// A held lock, released on drop or when the process exits for any reason.
pub struct DataLock {
    _file: File,
}

impl DataLock {
    /// Fails if another process holds the lock. Creates no files.
    pub fn look(data: &Path) -> Result<(), ClusterFileError> {
        let path = data.join(FILE);
        match OpenOptions::new().read(true).write(true).open(&path) {
            Ok(file) => lock(file, data).map(drop),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(cause) => Err(ClusterFileError::Io { path, cause }),
        }
    }

    /// Takes the lock. The directory need not exist yet.
    pub fn take(data: &Path) -> Result<Self, ClusterFileError> {
        let path = data.join(FILE);
        let failed = |cause| ClusterFileError::Io { path: path.clone(), cause };
        let mut file = lock(open(&path).map_err(failed)?, data)?;
        sign(&mut file).map_err(failed)?;
        Ok(Self { _file: file })
    }
}

fn open(path: &Path) -> io::Result<File> {
    if let Some(data) = path.parent() {
        fs::create_dir_all(data)?;
    }
    let mut options = OpenOptions::new();
    // Do not truncate the file: it may hold the process id of the lock's current holder.
    options.read(true).write(true).create(true).truncate(false);
    options.open(path)
}

fn lock(mut file: File, data: &Path) -> Result<File, ClusterFileError> {
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(ClusterFileError::InUse { data: data.to_owned(), process_id: signature(&mut file) })
        }
        Err(TryLockError::Error(cause)) => {
            let path = data.join(FILE);
            Err(ClusterFileError::Io { path, cause })
        }
    }
}

fn sign(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.write_all(std::process::id().to_string().as_bytes())
}

/// The process id in the file; unknown if the holder has not written it yet.
fn signature(file: &mut File) -> String {
    let mut text = String::new();
    let read = file.read_to_string(&mut text);
    if read.is_ok() && text.parse::<u32>().is_ok() { text } else { "unknown".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_held_lock_is_refused_with_the_process_id_of_its_holder() {
        let place = tempfile::tempdir().unwrap();
        let data = place.path().join("new");
        DataLock::look(&data).unwrap();
        assert!(!data.exists(), "a check creates no files");
        let held = DataLock::take(&data).unwrap();
        let own = format!("process {}", std::process::id());
        for refused in [DataLock::look(&data), DataLock::take(&data).map(drop)] {
            let refusal = refused.unwrap_err().to_string();
            assert!(refusal.contains(&own), "{refusal}");
            assert!(refusal.contains(data.to_str().unwrap()), "{refusal}");
        }
        drop(held);
        DataLock::look(&data).unwrap();
        DataLock::take(&data).unwrap();
    }

    #[test]
    fn a_file_instead_of_the_data_directory_is_an_error_with_its_path() {
        let place = tempfile::NamedTempFile::new().unwrap();
        let error = DataLock::look(place.path()).unwrap_err().to_string();
        assert!(error.contains("dev.lock"), "{error}");
    }
}
