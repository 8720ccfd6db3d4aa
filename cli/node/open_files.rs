//! The limit of open files, which the process raises as far as needed and allowed. The store's file descriptors are
//! reserved first, and client connections get the rest.

use std::io;

use cartwheel::admission::{FileBudget, FileNeeds};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::ServeError;

/// Raises this process's limit of open files, and divides the limit between the store and connections.
pub fn divide_open_files(needs: &FileNeeds) -> Result<FileBudget, ServeError> {
    let (before, hard) = getrlimit(Resource::RLIMIT_NOFILE).map_err(io::Error::from)?;
    let limit = raised(before, hard, needs.ample());
    let budget = needs.divide(limit)?;
    let FileBudget {
        connections,
        store,
        node,
    } = budget;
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
            configured = needs.connections_max,
            wanted = needs.ample(),
            "too few open files for all client connections: raise the hard limit (ulimit -Hn, LimitNOFILE)"
        );
    }
    Ok(budget)
}

/// Raises the limit of open files and returns the result. If the system refuses, the old limit is returned.
fn raised(soft: u64, hard: u64, wanted: u64) -> u64 {
    let limit = wanted.min(hard);
    if limit <= soft {
        return soft;
    }
    match setrlimit(Resource::RLIMIT_NOFILE, limit, hard) {
        Ok(()) => limit,
        Err(_) => soft,
    }
}
