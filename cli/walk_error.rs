//! Errors of directory walks, as an operator needs to read them.

use std::io;

/// Converts an error to one of the same kind whose text has the path and the cause. walkdir 3.1 prints only the path,
/// so a missing permission would read like a mistyped name.
pub fn with_cause(error: walkdir::Error) -> io::Error {
    match (error.path(), error.io_error()) {
        (Some(path), Some(cause)) => io::Error::new(cause.kind(), format!("{}: {cause}", path.display())),
        (None, Some(cause)) => io::Error::new(cause.kind(), cause.to_string()),
        (_, None) => error.into(),
    }
}
