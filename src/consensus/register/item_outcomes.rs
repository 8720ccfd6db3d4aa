//! The outcomes that an item of a table keeps for retries, in the place of a register's Redis replies.
//!
//! ```text
//!   (request id u64 | length u16 | outcome) …        oldest first
//! ```

use bytes::Bytes;

const HEAD_LEN: usize = 10;

/// The request id and the outcome at the start of a list.
fn first(list: &[u8]) -> Option<([u8; 8], &[u8])> {
    let (id, rest) = list.split_first_chunk()?;
    let (len, rest) = rest.split_first_chunk()?;
    Some((*id, rest.get(..usize::from(u16::from_be_bytes(*len)))?))
}

pub(super) fn find(mut list: &[u8], wanted: [u8; 8]) -> Option<&[u8]> {
    while let Some((id, outcome)) = first(list) {
        if id == wanted {
            return Some(outcome);
        }
        list = &list[HEAD_LEN + outcome.len()..];
    }
    None
}

/// Appends an outcome unless it alone exceeds `len_max`, and evicts the oldest outcomes beyond that length. Returns the
/// outcomes that the list has no room for, with their request ids.
pub(super) fn push(list: &mut Vec<u8>, id: [u8; 8], outcome: Bytes, len_max: usize) -> Vec<([u8; 8], Bytes)> {
    if HEAD_LEN + outcome.len() > len_max {
        return vec![(id, outcome)];
    }
    list.extend_from_slice(&id);
    list.extend_from_slice(&(outcome.len() as u16).to_be_bytes());
    list.extend_from_slice(&outcome);
    let mut evicted = Vec::new();
    while list.len() > len_max {
        let Some((id, oldest)) = first(list) else {
            list.clear();
            break;
        };
        let oldest = Bytes::copy_from_slice(oldest);
        list.drain(..HEAD_LEN + oldest.len());
        evicted.push((id, oldest));
    }
    evicted
}

/// Removes and returns the oldest outcome if it belongs to this request.
pub(super) fn evict(list: &mut Vec<u8>, request: &[u8]) -> Option<Bytes> {
    let (id, outcome) = first(list)?;
    if id != request {
        return None;
    }
    let outcome = Bytes::copy_from_slice(outcome);
    list.drain(..HEAD_LEN + outcome.len());
    Some(outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_outcomes_stay_within_the_limit_and_the_others_are_returned() {
        let outcome = |id: u8, len: usize| ([id; 8], Bytes::from(vec![id; len]));
        let mut list = Vec::new();
        let mut evicted = Vec::new();
        for (id, outcome) in [outcome(1, 10), outcome(2, 10), outcome(3, 10), outcome(4, 36)] {
            evicted.extend(push(&mut list, id, outcome, 45));
        }
        assert_eq!(evicted, [outcome(1, 10), outcome(4, 36)]);
        assert_eq!([1, 2, 3, 4].map(|id| find(&list, [id; 8])), [None, Some(&[2; 10][..]), Some(&[3; 10]), None]);
        assert_eq!([1, 2].map(|id| evict(&mut list, &[id; 8])), [None, Some(outcome(2, 10).1)]);
        assert_eq!([2, 3].map(|id| find(&list, [id; 8]).is_some()), [false, true]);
    }
}
