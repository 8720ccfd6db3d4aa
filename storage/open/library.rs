//! The RocksDB library of this process. A shared library may have been replaced since the build.

use std::fmt;
use std::sync::{Arc, OnceLock};

use rocksdb::{DB, DBCompressionType, Env, InfoLogger, LogLevel, Options};

use crate::OpenError;

/// The RocksDB version that the bindings describe, and on which recovery was tested.
const PINNED: &str = "11.8.1";

/// The RocksDB in use. It displays as `RocksDB 11.8.1 (static)`.
#[derive(Clone, Debug)]
pub struct Library {
    /// `None` if the library does not report its version.
    version: Option<String>,
}

impl Library {
    /// Asks the loaded RocksDB library for its version, without touching a file.
    pub fn in_use() -> Self {
        static VERSION: OnceLock<Option<String>> = OnceLock::new();
        let version = VERSION.get_or_init(logged_version).clone();
        Self { version }
    }

    pub(crate) fn check(&self) -> Result<(), OpenError> {
        if self.version.as_deref() != Some(PINNED) {
            return Err(OpenError::WrongLibrary { found: self.to_string(), needed: PINNED });
        }
        match [DBCompressionType::Lz4, DBCompressionType::Zstd].into_iter().find(|kind| !supports(*kind)) {
            Some(kind) => Err(OpenError::MissingCompression { library: self.to_string(), name: format!("{kind:?}") }),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Library {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.as_deref().unwrap_or("of unknown version");
        match option_env!("CARTWHEEL_SHARED_ROCKSDB") {
            Some(directory) => write!(out, "RocksDB {version} (shared, {directory})"),
            None => write!(out, "RocksDB {version} (static)"),
        }
    }
}

/// Whether the library was built with a compression. RocksDB checks its options before it looks for a database.
fn supports(compression: DBCompressionType) -> bool {
    let mut options = Options::default();
    options.set_compression_type(compression);
    if let Ok(memory) = Env::mem_env() {
        options.set_env(&memory);
    }
    !DB::open(&options, "/").is_err_and(|error| error.as_ref().contains("is not linked with the binary"))
}

/// RocksDB's C interface has no call for the version, but RocksDB logs its version whenever a database is opened.
fn logged_version() -> Option<String> {
    let version = Arc::new(OnceLock::new());
    let logged = Arc::clone(&version);
    let mut options = Options::default();
    options.set_env(&Env::mem_env().ok()?);
    options.set_info_logger(InfoLogger::new_callback_logger(LogLevel::Info, move |_, line| {
        if let Some(version) = line.strip_prefix("RocksDB version: ") {
            logged.get_or_init(|| version.trim().to_owned());
        }
    }));
    // This open fails, in memory only. The path must exist, or the bindings would create it on the real file system.
    drop(DB::open(&options, "/"));
    version.get().cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_in_use_and_the_bindings_have_the_pinned_version() {
        Library::in_use().check().unwrap();
        let lock = include_str!("../../Cargo.lock");
        let (_, bindings) = lock.split_once("name = \"librocksdb-sys\"\n").unwrap();
        let version = bindings.lines().next().unwrap();
        assert!(version.ends_with(&format!("+{PINNED}\"")), "{version}");
    }

    #[test]
    fn another_version_is_refused_with_both_numbers() {
        let version = Some("11.1.2".to_owned());
        let refusal = Library { version }.check().unwrap_err().to_string();
        assert!(refusal.contains("11.1.2") && refusal.contains(PINNED), "{refusal}");
        assert!(Library { version: None }.check().is_err());
    }
}
