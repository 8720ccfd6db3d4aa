//! Moves places until each node has its share, with the fewest places moved.
//!
//! This is a minimum-cost flow by successive shortest paths (Ahuja, Magnanti, Orlin: Network Flows,
//! section 9.7) on a graph that is never written down: it would have an arc for each partition and node.
//! Its vertices are the nodes, and an arc leads from a to b where b may take a place of a. The length of an arc is the
//! number of moves that this adds: 1, 0, or −1 where b regains a place that it had. Each path leads from a node with
//! too many places to one with too few, and each place on it goes one node further.
//!
//! One more vertex, the *pool*, stands for the rounding of shares: a node that may have one more place
//! leads to it, and it leads to each node that can spare one.
//!
//! Potentials make all lengths at least 0, so that a path is found in rounds of growing length, the fewest
//! arcs first. The latter matters: of two shortest paths, the one with more arcs may use a partition twice in
//! a way that breaks its rules.

use super::places::Places;
use super::shares::Bounds;

/// The most moves that one change of owner adds.
const MOVES_MAX: i64 = 1;

/// Which nodes may take a place from its owner.
pub trait Rules {
    /// Adds each node of `open` that may take the place, with the number of moves that this adds. It may omit nodes
    /// beyond `moves_max`, and add nodes outside `open`.
    fn takers(
        &self,
        places: &Places,
        place: usize,
        open: &[usize],
        moves_max: i64,
        takers: &mut Vec<(usize, i64)>,
    );

    /// Notes that a node has lost its place in a partition.
    fn left(&mut self, partition: usize, node: usize);
}

/// The solver. At the start, no swap within one partition may save moves.
pub struct Balance<'a, R> {
    pub places: &'a mut Places,
    pub rules: &'a mut R,
    bounds: &'a [Bounds],
    /// One for each node, and one for the pool.
    potentials: Vec<i64>,
}

/// An arc's tail: a vertex, and the place that it gives away. The pool gives none.
type Origin = (usize, Option<usize>);

/// How a vertex was reached.
#[derive(Clone, Copy)]
struct Label {
    distance: i64,
    from: Option<Origin>,
}

/// One search for a path.
struct Search {
    /// The distance that is being searched, and the number of arcs.
    distance: i64,
    arcs: usize,
    /// Whether no vertex is further away.
    is_complete: bool,
    labels: Vec<Option<Label>>,
    /// The vertices with a label, by the number of arcs that lead to them.
    reached: Vec<Vec<usize>>,
    /// The nodes without a label.
    open: Vec<usize>,
    /// The pool's surplus of places; a deficit if below 0.
    pool: i64,
}

impl<'a, R: Rules> Balance<'a, R> {
    pub fn new(places: &'a mut Places, rules: &'a mut R, bounds: &'a [Bounds]) -> Self {
        Self {
            places,
            rules,
            bounds,
            potentials: vec![0; bounds.len() + 1],
        }
    }

    /// Moves places until no node with too many can pass one on to a node with too few.
    pub fn settle(mut self) {
        while let Some((search, end)) = self.search() {
            self.shift_potentials(&search, end);
            self.pass_on(&search, end);
        }
    }

    /// The shortest path from any vertex with a surplus to any with a deficit.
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

    /// Labels the vertices with a surplus; `None` if there are none.
    fn start(&self) -> Option<Search> {
        let has_too_much = |node: &usize| self.places.count(*node) > self.bounds[*node].most;
        let (mut sources, open): (Vec<_>, Vec<_>) = (0..self.pool()).partition(has_too_much);
        let pool = self.surplus_of_pool();
        if pool > 0 {
            sources.push(self.pool());
        }
        let mut labels = vec![None; self.pool() + 1];
        for source in &sources {
            labels[*source] = Some(Label {
                distance: 0,
                from: None,
            });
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

    /// The number of the pool: the one after the last node.
    fn pool(&self) -> usize {
        self.bounds.len()
    }

    /// By how many places the nodes would own more than there are, once each is within its bounds.
    fn surplus_of_pool(&self) -> i64 {
        let nodes = self.bounds.iter().enumerate();
        let settled =
            nodes.map(|(node, bounds)| self.places.count(node).clamp(bounds.least, bounds.most));
        settled.sum::<usize>() as i64 - self.places.len() as i64
    }

    /// Labels the vertices at the current distance, the fewest arcs first. Ends at a vertex with a deficit.
    fn sweep(&self, search: &mut Search) -> Option<usize> {
        search.arcs = 0;
        while let Some(reached) = search.reached.get(search.arcs).cloned() {
            search.arcs += 1;
            // The pool first: it costs one check, and is often the target.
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

    /// Follows the arcs of one vertex to all nodes without a label.
    fn follow(&self, search: &mut Search, from: usize) -> Option<usize> {
        let mut takers = Vec::new();
        if from == self.pool() {
            let can_spare = |node: &&usize| self.places.count(**node) > self.bounds[**node].least;
            takers.extend(search.open.iter().filter(can_spare).map(|node| (*node, 0)));
            return self.reach(search, (from, None), &takers);
        }
        // No node has a potential above 0, so a node that takes more moves is further away.
        let moves_max = search.distance - search.distance_of(from) - self.potentials[from];
        search.is_complete &= moves_max >= MOVES_MAX;
        self.places.held(from).iter().find_map(|place| {
            takers.clear();
            let open = &search.open;
            self.rules
                .takers(self.places, *place, open, moves_max, &mut takers);
            self.reach(search, (from, Some(*place)), &takers)
        })
    }

    /// Labels the takers that are at the current distance. Ends at one with a deficit.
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

    /// Gives each arc of the path the length 0, and leaves no arc negative.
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

    /// Labels a vertex, if it has no label and is within the distance being searched.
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
