//! Moves places (partition replicas) between nodes until each node has its share, with as few moves as possible.
//!
//! The algorithm is a minimum-cost flow by successive shortest paths (Ahuja, Magnanti, Orlin: Network Flows, section
//! 9.7). The graph is implicit, since it would need an arc for each partition and node. The vertices are the nodes, and
//! an arc leads from node a to node b if b may take over a replica from a. An arc's length is the number of transfers
//! that this handover adds: 1, 0, or −1 if b gets back a partition that b owns now. A path leads from a node with too
//! many replicas to a node with too few, and each node on the path hands one replica to the next node.
//!
//! An extra vertex, the *pool*, models the rounding of shares: an arc leads to the pool from each node that may own one
//! more replica, and from the pool to each node that can spare a replica.
//!
//! A potential for each node makes all arc lengths non-negative, so the search can try paths by growing length, and by
//! fewest arcs within a length. Fewest arcs matters: of two shortest paths, the path with more arcs may move two
//! replicas of one partition, and so break the partition's rules on distinct owners and zones.

use super::places::Places;
use super::shares::Bounds;

/// The most replica transfers that giving one place to another node can add.
const MOVES_MAX: i64 = 1;

/// The rules that decide which nodes may take over a place (a partition replica) from its owner.
pub trait Rules {
    /// Adds each node in `open` that may take over the place, with the number of transfers that the handover adds. An
    /// implementation may omit nodes that add more than `moves_max` transfers, and may add nodes outside `open`.
    fn takers(&self, places: &Places, place: usize, open: &[usize], moves_max: i64, takers: &mut Vec<(usize, i64)>);

    /// Notes that a node has lost its place in a partition.
    fn left(&mut self, partition: usize, node: usize);
}

/// The solver that balances replicas among nodes. Its input must have no swap within a partition that saves moves.
pub struct Balance<'a, R> {
    pub places: &'a mut Places,
    pub rules: &'a mut R,
    bounds: &'a [Bounds],
    /// The potential of each node, followed by the potential of the pool.
    potentials: Vec<i64>,
}

/// The start of an arc: a node and the place that the node gives away, or the pool and no place.
type Origin = (usize, Option<usize>);

/// How the search has reached a node or the pool.
#[derive(Clone, Copy)]
struct Label {
    distance: i64,
    from: Option<Origin>,
}

/// One search for a path from a node with too many places to a node with too few.
struct Search {
    /// The path length that the search is trying now; `arcs` is the current number of arcs.
    distance: i64,
    arcs: usize,
    /// Whether no node is further away than `distance`.
    is_complete: bool,
    labels: Vec<Option<Label>>,
    /// The vertices (nodes or the pool) that the search has reached, by the number of arcs that lead to them.
    reached: Vec<Vec<usize>>,
    /// The nodes that the search has not reached yet.
    open: Vec<usize>,
    /// The pool's surplus of places; a deficit if below 0.
    pool: i64,
}

impl<'a, R: Rules> Balance<'a, R> {
    pub fn new(places: &'a mut Places, rules: &'a mut R, bounds: &'a [Bounds]) -> Self {
        Self { places, rules, bounds, potentials: vec![0; bounds.len() + 1] }
    }

    /// Moves places between nodes until no node above its share can pass a place on to a node below its share.
    pub fn settle(mut self) {
        while let Some((search, end)) = self.search() {
            self.shift_potentials(&search, end);
            self.pass_on(&search, end);
        }
    }

    /// Finds the shortest path from a vertex with too many places to one with too few. Returns the search and that end.
    fn search(&self) -> Option<(Search, usize)> {
        let mut search = self.start()?;
        loop {
            search.is_complete = true;
            if let Some(end) = self.sweep(&mut search) {
                return Some((search, end));
            }
            if search.is_complete {
                return None;
            }
            search.distance += 1;
        }
    }

    /// Starts a search at the vertices (nodes or the pool) with too many places; `None` if no vertex has too many.
    fn start(&self) -> Option<Search> {
        let has_too_much = |node: &usize| self.places.count(*node) > self.bounds[*node].most;
        let (mut sources, open): (Vec<_>, Vec<_>) = (0..self.pool()).partition(has_too_much);
        let pool = self.surplus_of_pool();
        if pool > 0 {
            sources.push(self.pool());
        }
        let mut labels = vec![None; self.pool() + 1];
        for source in &sources {
            labels[*source] = Some(Label { distance: 0, from: None });
        }
        (!sources.is_empty()).then(|| Search {
            distance: 0,
            arcs: 0,
            is_complete: true,
            labels,
            reached: vec![sources],
            open,
            pool,
        })
    }

    /// The vertex number of the pool, which follows the number of the last node.
    fn pool(&self) -> usize {
        self.bounds.len()
    }

    /// The sum of all nodes' place counts, each clamped to the node's share, minus the number of places that exist.
    fn surplus_of_pool(&self) -> i64 {
        let nodes = self.bounds.iter().enumerate();
        let settled = nodes.map(|(node, bounds)| self.places.count(node).clamp(bounds.least, bounds.most));
        settled.sum::<usize>() as i64 - self.places.len() as i64
    }

    /// Visits the vertices at the current distance, fewest arcs first. Stops at a node or pool with too few places.
    fn sweep(&self, search: &mut Search) -> Option<usize> {
        search.arcs = 0;
        while let Some(reached) = search.reached.get(search.arcs).cloned() {
            search.arcs += 1;
            // Try the pool first: the pool costs one check, and is often the end of the path.
            let mut nodes = reached.iter();
            let end = nodes.find_map(|from| self.follow_to_pool(search, *from));
            let mut nodes = reached.iter();
            let end = end.or_else(|| nodes.find_map(|from| self.follow(search, *from)));
            if end.is_some() {
                return end;
            }
        }
        None
    }

    fn follow_to_pool(&self, search: &mut Search, from: usize) -> Option<usize> {
        let has_room = from != self.pool() && self.places.count(from) < self.bounds[from].most;
        has_room.then(|| self.reach(search, (from, None), &[(self.pool(), 0)]))?
    }

    /// Visits each node that is not reached yet and may take a place from `from`, which is a node or the pool.
    fn follow(&self, search: &mut Search, from: usize) -> Option<usize> {
        let mut takers = Vec::new();
        if from == self.pool() {
            let can_spare = |node: &&usize| self.places.count(**node) > self.bounds[**node].least;
            takers.extend(search.open.iter().filter(can_spare).map(|node| (*node, 0)));
            return self.reach(search, (from, None), &takers);
        }
        // No node has a potential above 0, so a node whose takeover adds more than `moves_max` moves is too far away.
        let moves_max = search.distance - search.distance_of(from) - self.potentials[from];
        search.is_complete &= moves_max >= MOVES_MAX;
        self.places.held(from).iter().find_map(|place| {
            takers.clear();
            let open = &search.open;
            self.rules.takers(self.places, *place, open, moves_max, &mut takers);
            self.reach(search, (from, Some(*place)), &takers)
        })
    }

    /// Visits the nodes in `takers` that are at the current distance. Stops at a node with too few places.
    fn reach(&self, search: &mut Search, from: Origin, takers: &[(usize, i64)]) -> Option<usize> {
        let start = search.distance_of(from.0) + self.potentials[from.0];
        let mut labelled = false;
        for (taker, moves) in takers {
            if search.label(*taker, start + moves - self.potentials[*taker], from) {
                labelled = true;
                if self.has_too_little(search, *taker) {
                    return Some(*taker);
                }
            }
        }
        if labelled {
            let labels = &search.labels;
            search.open.retain(|node| labels[*node].is_none());
        }
        None
    }

    fn has_too_little(&self, search: &Search, vertex: usize) -> bool {
        if vertex == self.pool() {
            return search.pool < 0;
        }
        self.places.count(vertex) < self.bounds[vertex].least
    }

    /// Adjusts the nodes' potentials so that each arc of the found path has length 0, and no arc is negative.
    fn shift_potentials(&mut self, search: &Search, end: usize) {
        let length = search.distance_of(end);
        for (potential, label) in self.potentials.iter_mut().zip(&search.labels) {
            *potential += label.map_or(0, |label| label.distance - length);
        }
    }

    /// Hands each place on the path to the next node.
    fn pass_on(&mut self, search: &Search, end: usize) {
        let mut taker = end;
        while let Some((giver, place)) = search.labels[taker].and_then(|label| label.from) {
            if let Some(place) = place {
                self.places.give(place, taker);
                self.rules.left(self.places.partition(place), giver);
            }
            taker = giver;
        }
    }
}

impl Search {
    fn distance_of(&self, vertex: usize) -> i64 {
        self.labels[vertex].map_or(0, |label| label.distance)
    }

    /// Marks a vertex as reached. Returns false if it was reached before, or is beyond the current search distance.
    fn label(&mut self, vertex: usize, distance: i64, from: Origin) -> bool {
        if self.labels[vertex].is_some() {
            return false;
        }
        if distance > self.distance {
            self.is_complete = false;
            return false;
        }
        let from = Some(from);
        self.labels[vertex] = Some(Label { distance, from });
        if self.reached.len() == self.arcs {
            self.reached.push(Vec::new());
        }
        self.reached[self.arcs].push(vertex);
        true
    }
}
