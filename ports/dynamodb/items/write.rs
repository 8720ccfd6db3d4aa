//! The write of one item, as a pure function of the old item.

use cartwheel_wire::table::TableSchema;
use serde::{Deserialize, Serialize};

use crate::capacity::{CapacityDetail, WriteUnits};
use crate::condition::Condition;
use crate::encoding::{check_name, unpack};
use crate::invalid::Invalid;
use crate::key::{check_index_keys, check_item, check_key};
use crate::outcome::WriteOutcome;
use crate::path::Constants;
use crate::projection::Selector;
use crate::update::Update;
use crate::value::{Item, item_size};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Put,
    Update(Update),
    Delete,
    Check,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReturnValues {
    #[default]
    None,
    AllOld,
    UpdatedOld,
    AllNew,
    UpdatedNew,
}

/// What a write's outcome is to hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returns {
    pub values: ReturnValues,
    pub old_on_failure: bool,
    pub capacity: CapacityDetail,
}

/// The order of the fields and the names of the variants in here are part of the protocol between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemWrite {
    pub action: Action,
    /// The new item of a put, or else only the key.
    pub item: Item,
    pub condition: Condition,
    pub constants: Constants,
    pub returns: Returns,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Keep,
    Store(Item),
    /// Also if there is no item.
    Delete,
}

impl ItemWrite {
    pub fn new(action: Action, item: Item) -> Self {
        Self {
            action,
            item,
            condition: Condition::default(),
            constants: Constants::default(),
            returns: Returns::default(),
        }
    }

    /// Has the attributes of the primary key, and maybe others.
    pub fn key(&self) -> &Item {
        &self.item
    }

    pub fn is_check(&self) -> bool {
        self.action == Action::Check
    }

    pub fn is_blind(&self) -> bool {
        self.action == Action::Put && self.condition.is_empty()
    }

    /// If not, `apply` gives the same result without the old item.
    pub fn needs_old_item(&self) -> bool {
        matches!(self.action, Action::Update(_))
            || !self.condition.is_empty()
            || self.returns.values != ReturnValues::None
            || self.returns.capacity != CapacityDetail::None
    }

    /// The same request gives the same bytes, whose number is linear in its size.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(item_size(&self.item) + 16 * self.item.len() + 64);
        _ = rmp_serde::encode::write(&mut bytes, self);
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        // Any client can send these bytes as `WriteItem`, without the checks of the port.
        let write: Self = unpack(bytes)?;
        if !write.has_cheap_names() {
            return None;
        }
        if let Action::Update(update) = &write.action
            && !update.is_well_formed(&write.constants)
        {
            return None;
        }
        write.item.keys().all(|name| check_name(name).is_ok()).then_some(write)
    }

    /// Whether the names are distinct, and short enough to compare cheaply in all paths. Duplicate names would hide
    /// overlapping paths.
    fn has_cheap_names(&self) -> bool {
        let names = &self.constants.names;
        let longest = names.iter().map(String::len).max().unwrap_or(0);
        let paths_len = || rmp_serde::to_vec(&(&self.action, &self.condition)).map_or(0, |paths| paths.len());
        std::collections::BTreeSet::from_iter(names).len() == names.len()
            && (longest <= 255 || longest * paths_len() <= 1 << 30)
    }

    /// The checks of `apply` that need no old item.
    pub fn check(&self, schema: &TableSchema) -> Result<(), Invalid> {
        if self.action == Action::Put {
            check_item(&self.item, schema)?;
            return check_index_keys(&self.item, None, schema);
        }
        check_key(&self.item, &schema.key)?;
        match &self.action {
            Action::Update(update) => update.check_keeps_key(&schema.key, &self.constants),
            _ => Ok(()),
        }
    }

    /// Looks at no more than 16 MiB for the condition, and holds a few items at most.
    pub fn apply(&self, old: Option<&Item>, schema: &TableSchema) -> (Effect, WriteOutcome) {
        self.try_apply(old, schema).unwrap_or_else(|invalid| (Effect::Keep, WriteOutcome::Invalid(invalid)))
    }

    fn try_apply(&self, old: Option<&Item>, schema: &TableSchema) -> Result<(Effect, WriteOutcome), Invalid> {
        // Before the condition, so that an invalid write gets the same error whatever the old item is.
        self.check(schema)?;
        if !self.condition.holds(old.unwrap_or(&Item::new()), &self.constants, &mut 0)? {
            let old = if self.returns.old_on_failure { old.cloned() } else { None };
            return Ok((Effect::Keep, WriteOutcome::ConditionFailed { old }));
        }
        let effect = match &self.action {
            Action::Put => Effect::Store(self.item.clone()),
            Action::Delete => Effect::Delete,
            Action::Check => Effect::Keep,
            Action::Update(update) if old.is_none() && update.only_removes() => Effect::Keep,
            Action::Update(update) => {
                let new = update.apply(old, &self.item, &self.constants)?;
                check_index_keys(&new, Some(old.unwrap_or(&Item::new())), schema)?;
                Effect::Store(new)
            }
        };
        let new = match &effect {
            Effect::Keep => old,
            Effect::Store(new) => Some(new),
            Effect::Delete => None,
        };
        let attributes = self.returned(old, new);
        let units = WriteUnits::of(old, new, schema, self.returns.capacity);
        Ok((effect, WriteOutcome::Done { attributes, units }))
    }

    fn returned(&self, old: Option<&Item>, new: Option<&Item>) -> Option<Item> {
        let attributes = match (self.returns.values, &self.action) {
            (ReturnValues::AllOld, _) => old?.clone(),
            (ReturnValues::AllNew, _) => new?.clone(),
            (ReturnValues::UpdatedOld, Action::Update(update)) => {
                Selector::new(update.paths(), &self.constants).select(old?)
            }
            (ReturnValues::UpdatedNew, Action::Update(update)) => {
                // As in DynamoDB, the path of a removed list element selects its successor.
                Selector::new(update.paths(), &self.constants).select(new?)
            }
            _ => return None,
        };
        (!attributes.is_empty()).then_some(attributes)
    }
}
