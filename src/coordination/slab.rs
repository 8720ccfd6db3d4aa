//! A slab of operations, with ids that are never reused (REPLICATION.md, "Put", step 7).

use crate::node::{OperationId, ShardId};

/// Each slot counts its reuses, and the count is part of an id.
#[derive(Debug)]
pub(super) struct Slab<T> {
    shard: ShardId,
    start: u32,
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
}

#[derive(Debug)]
struct Slot<T> {
    reuses: u32,
    operation: Option<T>,
}

impl<T> Slab<T> {
    /// `start` must be unique among the slabs of this process.
    pub(super) fn new(shard: ShardId, start: u32) -> Self {
        Self { shard, start, slots: Vec::new(), free: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Adds the operation that `make` builds from the new id.
    pub(super) fn insert_with(&mut self, make: impl FnOnce(OperationId) -> T) -> OperationId {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { reuses: 0, operation: None });
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let reuses = self.slots[slot as usize].reuses;
        let id = OperationId { shard: self.shard.0, start: self.start, slot, reuses };
        self.slots[slot as usize].operation = Some(make(id));
        id
    }

    pub(super) fn get_mut(&mut self, id: OperationId) -> Option<&mut T> {
        if id.start != self.start || id.shard != self.shard.0 {
            return None;
        }
        let slot = self.slots.get_mut(id.slot as usize)?;
        if slot.reuses == id.reuses { slot.operation.as_mut() } else { None }
    }

    /// Takes an operation that matches `pick` out of its slot, which stays reserved for [`Self::give_back`].
    pub(super) fn lend(&mut self, id: OperationId, pick: impl FnOnce(&T) -> bool) -> Option<T> {
        self.get_mut(id)?;
        self.slots[id.slot as usize].operation.take_if(|operation| pick(operation))
    }

    pub(super) fn give_back(&mut self, id: OperationId, operation: T) {
        self.slots[id.slot as usize].operation = Some(operation);
    }

    /// Removes an operation. A slot whose count of reuses is exhausted is never used again.
    pub(super) fn remove(&mut self, id: OperationId) -> Option<T> {
        self.get_mut(id)?;
        let slot = &mut self.slots[id.slot as usize];
        let operation = slot.operation.take();
        if let Some(next) = slot.reuses.checked_add(1) {
            slot.reuses = next;
            self.free.push(id.slot);
        }
        operation
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.iter().filter_map(|slot| slot.operation.as_ref())
    }

    pub(super) fn ids_where(&self, pick: impl Fn(&T) -> bool) -> Vec<OperationId> {
        let picked = self.slots.iter().enumerate().filter(|(_, slot)| slot.operation.as_ref().is_some_and(&pick));
        let id = |(at, slot): (usize, &Slot<T>)| OperationId {
            shard: self.shard.0,
            start: self.start,
            slot: u32::try_from(at).unwrap_or(u32::MAX),
            reuses: slot.reuses,
        };
        picked.map(id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_id_is_not_reused_with_its_slot() {
        let mut slab = Slab::new(ShardId(1), 7);
        let first = slab.insert_with(|_| "first");
        assert_eq!(slab.remove(first), Some("first"));
        let second = slab.insert_with(|_| "second");
        assert_eq!(first.slot, second.slot, "the slot is used again");
        assert_eq!(slab.get_mut(first), None, "the id is not");
        assert_eq!(slab.remove(first), None);
        assert_eq!(slab.len(), 1);
    }

    #[test]
    fn an_operation_id_from_before_a_restart_matches_nothing() {
        let old = Slab::new(ShardId(1), 7).insert_with(|_| "old");
        let mut slab = Slab::new(ShardId(1), 8);
        slab.insert_with(|_| "new");
        assert_eq!(slab.get_mut(old), None);
    }
}
