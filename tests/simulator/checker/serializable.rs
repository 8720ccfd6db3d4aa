//! Strict serializability of appends to lists (Kingsbury and Alvaro, VLDB 2020, section 4).
//!
//! A list shows the order of its writers. Each transaction comes after the writer of each list that it has read, before
//! the next writer of that list, and after all transactions that had ended when it began. These orders must have no cycle.

use std::collections::{BTreeMap, BTreeSet};

use super::violation::Violation;
use crate::history::{History, ListTransaction, NEVER};

pub(super) fn check(history: &History) -> Option<Violation> {
    check_lists(&history.list_transactions).err().map(|what| Violation::NotSerializable { what })
}

fn check_lists(all: &[ListTransaction]) -> Result<(), String> {
    let committed = committed(all)?;
    let orders = orders(all, &committed)?;
    let mut later = BTreeMap::<usize, BTreeSet<usize>>::new();
    let blind = Vec::from_iter(committed.iter().map(|index| &all[*index]).filter(|own| own.reads.is_empty()));
    for &index in &committed {
        for (key, list) in &all[index].reads {
            // A blind append that is lost has no place in its key's order.
            let unseen = blind.iter().filter(|own| own.appends_to.contains(key) && !list.contains(&own.element));
            later.entry(index).or_default().extend(unseen.map(|own| own.element as usize));
            if let Some(writer) = list.last() {
                later.entry(*writer as usize).or_default().insert(index);
            }
            if let Some(next) = orders[key].get(list.len()).filter(|next| **next as usize != index) {
                later.entry(index).or_default().insert(*next as usize);
            }
        }
        let acknowledged = all[index].span.acknowledged();
        later.entry(index).or_default().extend(committed.iter().filter(|other| all[**other].span.asked > acknowledged));
    }
    // A blind append has no read that would put it after its predecessor.
    for pair in orders.values().flat_map(|order| order.windows(2)) {
        later.entry(pair[0] as usize).or_default().insert(pair[1] as usize);
    }
    match cycle(&later) {
        Some(cycle) => {
            Err(format!("each of these precedes the next: {:?}", Vec::from_iter(cycle.iter().map(|at| &all[*at]))))
        }
        None => Ok(()),
    }
}

/// The transactions that were acknowledged, or whose element such a transaction has read.
fn committed(all: &[ListTransaction]) -> Result<BTreeSet<usize>, String> {
    let mut committed = BTreeSet::new();
    for (index, reader) in all.iter().enumerate().filter(|(_, own)| own.span.acknowledged() != NEVER) {
        committed.insert(index);
        for (key, list) in &reader.reads {
            for element in list {
                let writer = all.get(*element as usize);
                if !writer.is_some_and(|writer| writer.span.is_possible() && writer.appends_to.contains(key)) {
                    return Err(format!("{reader:?} has read the element of {writer:?}, which has not committed"));
                }
                committed.insert(*element as usize);
                // A key's version order shows neither anomaly if the writer's read is unknown.
                for (other, its_list) in &reader.reads {
                    let appends = usize::from(all[*element as usize].appends_to.contains(other));
                    if its_list.iter().filter(|own| *own == element).count() != appends {
                        return Err(format!(
                            "{reader:?} has not read the element of {writer:?} once in each of its keys"
                        ));
                    }
                }
            }
        }
    }
    Ok(committed)
}

/// The longest list of each key, of which every other list of the key must be a prefix.
fn orders<'a>(
    all: &'a [ListTransaction],
    committed: &BTreeSet<usize>,
) -> Result<BTreeMap<&'a String, Vec<u64>>, String> {
    let mut orders = BTreeMap::<_, Vec<u64>>::new();
    for transaction in committed.iter().map(|index| &all[*index]) {
        for (key, list) in &transaction.reads {
            let mut list = list.clone();
            if transaction.appends_to.contains(key) {
                list.push(transaction.element);
            }
            let longest = orders.entry(key).or_default();
            if list.starts_with(longest) {
                *longest = list;
            } else if !longest.starts_with(&list) {
                return Err(format!("{key} has had both {longest:?} and {list:?}"));
            }
        }
    }
    Ok(orders)
}

/// Removes the transactions without a successor until none is left. If some stay, a walk among them ends in a cycle.
fn cycle(later: &BTreeMap<usize, BTreeSet<usize>>) -> Option<Vec<usize>> {
    let mut left = BTreeSet::from_iter(later.keys().copied());
    loop {
        let before = left.len();
        for (index, successors) in later.iter().rev() {
            if left.contains(index) && successors.is_disjoint(&left) {
                left.remove(index);
            }
        }
        if left.len() == before {
            break;
        }
    }
    let mut walk = vec![*left.last()?];
    loop {
        let next = *later[walk.last()?].intersection(&left).next()?;
        if let Some(at) = walk.iter().position(|index| *index == next) {
            return Some(walk.split_off(at));
        }
        walk.push(next);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Outcome, Span};
    use crate::time::secs;

    /// An acknowledged transaction between two seconds, which has read the lists `a` and `b`.
    fn transaction(
        element: u64,
        (asked, ended): (u64, u64),
        [a, b]: [&[u64]; 2],
        appends_to: &[&str],
    ) -> ListTransaction {
        let span = Span { asked: secs(asked), ended: secs(ended), outcome: Outcome::Acknowledged };
        let reads = vec![("a".to_owned(), a.to_vec()), ("b".to_owned(), b.to_vec())];
        ListTransaction { span, reads, appends_to: appends_to.iter().map(|key| key.to_string()).collect(), element }
    }

    #[test]
    fn a_serial_history_passes() {
        let first = transaction(0, (0, 1), [&[], &[]], &["a", "b"]);
        assert_eq!(check_lists(&[first, transaction(1, (2, 3), [&[0], &[0]], &["a"])]), Ok(()));
    }

    #[test]
    fn a_blind_append_shows_exactly_once_after_its_acknowledgement_and_never_after_its_refusal() {
        let passes = |outcome, list: &[u64]| {
            let mut append = ListTransaction { reads: Vec::new(), ..transaction(0, (0, 1), [&[], &[]], &["a"]) };
            append.span.outcome = outcome;
            check_lists(&[append, transaction(1, (2, 3), [list, &[]], &[])]).is_ok()
        };
        let lists: [&[u64]; 3] = [&[], &[0], &[0, 0]];
        assert_eq!(lists.map(|list| passes(Outcome::Acknowledged, list)), [false, true, false]);
        assert_eq!(lists.map(|list| passes(Outcome::Unknown, list)), [true, true, false]);
        assert_eq!(lists.map(|list| passes(Outcome::Refused, list)), [true, false, false]);
    }

    #[test]
    fn blind_appends_keep_the_order_of_time_and_one_order_in_all_keys() {
        let passes = |second, lists: [&[u64]; 2]| {
            let blind = |element, time| ListTransaction {
                reads: Vec::new(),
                ..transaction(element, time, [&[], &[]], &["a", "b"])
            };
            check_lists(&[blind(0, (0, 1)), blind(1, second), transaction(2, (4, 5), lists, &[])]).is_ok()
        };
        assert!(passes((0, 1), [&[1, 0], &[1, 0]]));
        assert!(!passes((2, 3), [&[1, 0], &[1, 0]]));
        assert!(!passes((0, 1), [&[0, 1], &[1, 0]]));
    }

    #[test]
    fn write_skew_a_torn_read_a_stale_read_and_a_lost_update_are_found() {
        let both = || transaction(0, (0, 2), [&[], &[]], &["a", "b"]);
        for history in [
            [transaction(0, (0, 2), [&[], &[]], &["a"]), transaction(1, (0, 2), [&[], &[]], &["b"])],
            [both(), transaction(1, (0, 2), [&[0], &[]], &[])],
            [both(), transaction(1, (3, 4), [&[], &[]], &[])],
            [both(), transaction(1, (0, 2), [&[], &[]], &["a"])],
        ] {
            assert!(check_lists(&history).is_err(), "{history:?}");
        }
    }
}
