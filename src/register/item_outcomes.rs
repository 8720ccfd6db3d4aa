//! The outcomes that an item of a table keeps for retries, in the place of a register's Redis replies.
//!
//! ```text
//!   (request id u64 | length u16 | outcome) …        oldest first
//! ```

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

/// Appends an outcome unless it alone exceeds `len_max`, and drops the oldest outcomes beyond that length.
pub(super) fn push(list: &mut Vec<u8>, id: [u8; 8], outcome: &[u8], len_max: usize) {
    if HEAD_LEN + outcome.len() > len_max {
        return;
    }
    list.extend_from_slice(&id);
    list.extend_from_slice(&(outcome.len() as u16).to_be_bytes());
    list.extend_from_slice(outcome);
    while list.len() > len_max {
        let len = first(list).map_or(list.len(), |(_, oldest)| HEAD_LEN + oldest.len());
        list.drain(..len);
    }
}

/// Drops the oldest outcome if it belongs to this request.
pub(super) fn evict(list: &mut Vec<u8>, request: &[u8]) {
    if let Some((id, outcome)) = first(list)
        && id == request
    {
        list.drain(..HEAD_LEN + outcome.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_outcomes_stay_within_the_limit() {
        let mut list = Vec::new();
        for id in 1..=3 {
            push(&mut list, [id; 8], &[id; 10], 45);
        }
        push(&mut list, [4; 8], &[4; 36], 45);
        assert_eq!([1, 2, 3, 4].map(|id| find(&list, [id; 8])), [None, Some(&[2; 10][..]), Some(&[3; 10]), None]);
        evict(&mut list, &[1; 8]);
        evict(&mut list, &[2; 8]);
        assert_eq!([2, 3].map(|id| find(&list, [id; 8]).is_some()), [false, true]);
    }
}
