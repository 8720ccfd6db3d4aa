//! Packing of items into frames of bounded count and length.

use cartwheel::limits::{REPLICA_BATCH_ITEMS_MAX, REPLICA_BATCH_LEN_MAX};

/// The overhead of an item in a batch, in bytes: ids, lengths and MessagePack markers.
const ITEM_OVERHEAD: usize = 48;

/// Splits items into batches of bounded count and length, in order. An item over the length limit gets a batch of its
/// own.
pub fn packed<T>(items: Vec<T>, len: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let all: usize = items.iter().map(|item| len(item) + ITEM_OVERHEAD).sum();
    if (1..=REPLICA_BATCH_ITEMS_MAX).contains(&items.len()) && all <= REPLICA_BATCH_LEN_MAX {
        return vec![items];
    }
    let mut batches: Vec<Vec<T>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let cost = len(&item) + ITEM_OVERHEAD;
        match batches.last_mut() {
            Some(batch) if batch.len() < REPLICA_BATCH_ITEMS_MAX && bytes + cost <= REPLICA_BATCH_LEN_MAX => {
                bytes += cost;
                batch.push(item);
            }
            _ => {
                bytes = cost;
                batches.push(vec![item]);
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_capped_in_count_and_bytes_and_keep_the_order() {
        let lens: Vec<usize> = (0..1000).map(|at| if at == 500 { 1 << 20 } else { at }).collect();
        let batches = packed(lens.clone(), |len| *len);
        for batch in &batches {
            let bytes: usize = batch.iter().map(|len| len + ITEM_OVERHEAD).sum();
            assert!(batch.len() <= REPLICA_BATCH_ITEMS_MAX);
            assert!(batch.len() == 1 || bytes <= REPLICA_BATCH_LEN_MAX, "{bytes}");
        }
        assert_eq!(batches.concat(), lens);
    }
}
