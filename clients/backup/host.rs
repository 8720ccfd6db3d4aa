//! What backups need of the program that runs them.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use time::OffsetDateTime;

/// The sizes of files in bytes, by their paths within the repository.
pub type Files = BTreeMap<String, u64>;

/// The files of a repository. No file is written twice.
pub trait Storage {
    /// Fails with `NotFound` for a missing file, and with `InvalidData` for a file that is known to be damaged.
    fn read<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<Bytes>>;

    /// Creates a file atomically and durably. Returns the size that [`Self::list`] will show.
    fn write<'a>(&'a self, file: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, io::Result<u64>>;

    /// Succeeds if the file is gone, also if it was gone before.
    fn remove<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<()>>;

    /// The files below a folder, which need not exist.
    fn list<'a>(&'a self, folder: &'a str) -> LocalBoxFuture<'a, io::Result<Files>>;
}

pub trait Host {
    fn report(&self, event: Event<'_>);

    /// The date, which may be wrong: it names backups, and does not order them.
    fn now(&self) -> OffsetDateTime;

    /// Tells apart two backups that begin at once.
    fn random(&self) -> u16;
}

#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// A pass over slices or files has begun.
    Began {
        action: &'static str,
        steps: usize,
    },
    /// The steps finished and the bytes moved since the pass began.
    Progress {
        steps: usize,
        bytes: u64,
    },
    Ended,
    /// A sentence for the operator.
    Note(&'a str),
}
