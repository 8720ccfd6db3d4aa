//! The claim: decides which nodes own each partition, from the nodes' capacities and zones.
//!
//! The claim has these goals for a layout, in order of priority:
//!
//! 1. distinct owners in each partition, in as many zones as there are;
//! 2. balance: each node has its share by capacity, rounded up or down;
//! 3. the fewest moves from the current layout: first for the largest n, then for buckets with a smaller n;
//! 4. an even spread: the load of a failed node goes to many others.
//!
//! A minimum-cost flow meets the first three goals exactly. Swaps of owners that add no transfer then improve the
//! spread. The same input gives the same layout on every machine. All arithmetic is therefore in integers.

mod balance;
mod owner_sets;
mod places;
mod preference;
mod request;
mod shares;
mod spread;

pub use request::{Candidate, ClaimError, ClaimRequest};

use crate::node::NodeId;
use balance::Balance;
use owner_sets::OwnerSets;
use request::{Former, Roster};
use shares::{Bounds, Shares};

/// The owners of each partition in order of preference: a bucket with n = k uses the first k owners. A partition has
/// [`ClaimRequest::depth`] owners, or all nodes with a capacity if there are fewer such nodes.
pub fn claim(request: &ClaimRequest<'_>) -> Result<Vec<Vec<NodeId>>, ClaimError> {
    request::check(request)?;
    let roster = Roster::new(request.candidates);
    let former = Former::new(request, &roster);
    let depth = request.depth.min(roster.len());
    let shares = Shares::new(&roster, request.partitions, depth);
    let mut sets = OwnerSets::new(&roster, &former, &shares, depth);
    let mut places = sets.kept(request.partitions);
    spread::fill(&mut places, &sets, &shares.nodes);
    // The extra entry is for `nobody`, the owner of the empty places, who must end up with none.
    let bounds = [&shares.nodes[..], &[Bounds { least: 0, most: 0 }]].concat();
    Balance::new(&mut places, &mut sets, &bounds).settle();
    spread::spread(&mut places, &sets);
    let lists = preference::ordered(&places, &roster, &former).into_iter();
    let ids = |list: Vec<usize>| list.into_iter().map(|node| roster.nodes[node]).collect();
    Ok(lists.map(ids).collect())
}
