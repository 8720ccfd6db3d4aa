//! Errors of an export's destination.

use std::path::PathBuf;

/// A destination where an export would replace existing files or mix with them.
#[derive(Debug, thiserror::Error)]
pub enum NoPlace {
    #[error("it is not empty: export into a new directory")]
    NotEmpty,
    #[error(
        "it is a file, and a tree needs a new or empty directory; for JSON lines use a new *.jsonl, or --format jsonl"
    )]
    File,
    #[error("it already exists, and files are never replaced: export into a new file")]
    Exists,
    #[error("it is a directory, and JSON lines need a new file; for a directory use --format tree")]
    Directory,
    #[error("its directory {} does not exist", .folder.display())]
    NoFolder { folder: PathBuf },
    #[error(
        "{} exists: it belongs to a killed or running export; remove it, or export into \
         another file", .unfinished.display()
    )]
    Unfinished { unfinished: PathBuf },
    #[error(
        "{} exists, and an import would read it with this tree: remove it, or export into \
         another directory", .rest.display()
    )]
    Rest { rest: PathBuf },
}
