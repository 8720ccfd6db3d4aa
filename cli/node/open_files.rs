//! The limit of open files, which the process raises as far as allowed. The store's file descriptors are
//! reserved first, and client connections get the rest.

use std::{io, iter};

use cartwheel::admission::{FileBudget, FileNeeds};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::ServeError;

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
