//! The owner of each place, indexed by partition and by node.

/// A table of the owners of all partitions. Each partition has `width` places, one per replica, and a place's number is
/// partition × width + position.
pub struct Places {
    width: usize,
    owners: Vec<usize>,
    /// The places of each node, in no order.
    held: Vec<Vec<usize>>,
    /// The index of each place in its owner's list.
    positions: Vec<usize>,
}

impl Places {
    /// The table with these owners, partition by partition; node numbers are below `nodes`.
    pub fn new(width: usize, nodes: usize, owners: Vec<usize>) -> Self {
        let mut held = vec![Vec::new(); nodes];
        let mut positions = Vec::with_capacity(owners.len());
        for (place, owner) in owners.iter().enumerate() {
            positions.push(held[*owner].len());
            held[*owner].push(place);
        }
        Self { width, owners, held, positions }
    }

    pub fn width(&self) -> usize {
        self.width
    }

    pub fn len(&self) -> usize {
        self.owners.len()
    }

    pub fn count(&self, node: usize) -> usize {
        self.held[node].len()
    }

    /// The places of a node.
    pub fn held(&self, node: usize) -> &[usize] {
        &self.held[node]
    }

    pub fn owner(&self, place: usize) -> usize {
        self.owners[place]
    }

    pub fn partition(&self, place: usize) -> usize {
        place / self.width
    }

    pub fn owners(&self, partition: usize) -> &[usize] {
        &self.owners[partition * self.width..][..self.width]
    }

    /// The owners of the other places of the same partition.
    pub fn others(&self, place: usize) -> impl Iterator<Item = usize> + Clone {
        let owners = self.owners(self.partition(place)).iter().enumerate();
        let position = place % self.width;
        owners.filter(move |(at, _)| *at != position).map(|(_, owner)| *owner)
    }

    pub fn give(&mut self, place: usize, node: usize) {
        let position = self.positions[place];
        let held = &mut self.held[self.owners[place]];
        held.swap_remove(position);
        if let Some(moved) = held.get(position) {
            self.positions[*moved] = position;
        }
        self.positions[place] = self.held[node].len();
        self.held[node].push(place);
        self.owners[place] = node;
    }
}
