//! Feed on disk: changes by position, and the first and last position.
//!
//! A store that was rolled back reuses positions and can't detect that. So a cursor also contains the
//! life of the feed, a random number that is never stored; cursors of another life are refused.

use bytes::Bytes;
use cartwheel::store::Durability;
use cartwheel_actors::extension::{Changes as Batch, ExtensionStoreError, NodeHandle};
use serde::{Deserialize, Serialize};

use crate::{Change, Changes, ChangesSince};

type Outcome<T> = Result<T, ExtensionStoreError>;

/// Cursor in the feed of one node: the life of the feed, and the position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor(u64, u64);

/// The first position and the one after the last, stored under the empty key.
type Ends = (u64, u64);

/// Maximum number of changes dropped in one batch, more than are added at once. After a change of
/// settings one batch might be too small for all.
const DROPPED_AT_ONCE_MAX: u64 = 1000;

fn key(position: u64) -> Bytes {
    Bytes::copy_from_slice(&position.to_be_bytes())
}

async fn ends(node: &NodeHandle) -> Outcome<Ends> {
    let stored = node.store().get("").await?;
    Ok(stored.map_or((0, 0), |ends| rmp_serde::from_slice(&ends).unwrap_or_default()))
}

/// Appends changes, and drops the oldest over the limit.
pub async fn append(node: NodeHandle, keep: u64, changes: Vec<Change>) -> Outcome<()> {
    let ((oldest, mut next), mut batch) = (ends(&node).await?, Batch::new());
    for change in changes {
        batch.put(key(next), encoded(&change));
        next += 1;
    }
    let first = first_kept((oldest, next), keep);
    for dropped in oldest..first {
        batch.delete(key(dropped));
    }
    batch.put("", encoded(&(first, next)));
    node.store().write(batch, Durability::Synced).await
}

fn first_kept((oldest, next): Ends, keep: u64) -> u64 {
    let wanted = next.saturating_sub(keep);
    wanted.clamp(oldest, oldest + DROPPED_AT_ONCE_MAX)
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    // Encoding plain data can't fail.
    rmp_serde::to_vec(value).unwrap_or_default()
}

/// Reads the changes since a cursor, which must be of this life.
pub async fn since(node: NodeHandle, life: u64, request: ChangesSince) -> Outcome<Changes> {
    let (first, next) = ends(&node).await?;
    let Cursor(of, from) = request.cursor.unwrap_or(Cursor(life, first));
    let limit = request.limit.clamp(1, 1000) as usize;
    let read = node.store().range(key(from), key(next), limit).await?;
    // Checked after the read: changes dropped meanwhile are missing in it.
    let (first, _) = ends(&node).await?;
    if of != life || !(first..=next).contains(&from) {
        return Ok(Changes::BeginAgain(Cursor(life, first)));
    }
    let next = Cursor(life, from + read.entries.len() as u64);
    let changes = read.entries.iter();
    let changes = changes.map(|(_, stored)| rmp_serde::from_slice(stored));
    let changes = changes.map(|change| change.unwrap_or(Change::Missed));
    Ok(Changes::Since(changes.collect(), next))
}

#[cfg(test)]
#[path = "../tests/portions.rs"]
mod tests;
