//! A node's own metadata: one entry per subject in the metadata column family.

use std::fmt::Display;

use bytes::Bytes;
use cartwheel::store::{Family, ReplicaStore, StoreError};

/// Reads the metadata entry with this key, if the entry exists. `what` names the entry in errors.
pub fn read_metadata<T, E: Display>(
    store: &dyn ReplicaStore,
    key: &[u8],
    what: &str,
    parse: impl FnOnce(&Bytes) -> Result<T, E>,
) -> Result<Option<T>, StoreError> {
    // The smallest key after `key`, as the exclusive end of the range.
    let until = [key, &[0]].concat();
    let found = store.scan(Family::Meta, key, &until, 1)?;
    let entry = found.first().map(|(_, entry)| parse(entry)).transpose();
    entry.map_err(|error| StoreError::malformed(what, error))
}
