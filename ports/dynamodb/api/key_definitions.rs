//! `AttributeDefinitions`, and the keys and indexes that requests define with them.

use cartwheel_items::echo;
use cartwheel_wire::table::{Index, IndexProjection, KeyAttribute, KeySchema, KeyType, TableSchema};

use crate::constraints::{Member, Violations};
use crate::error::Error;
use crate::settings::Throughput;

/// Far above what a valid request has in any list of definitions.
pub const MAX_LIST: usize = 1000;
const MAX_GLOBAL_INDEXES: usize = 20;
const MAX_LOCAL_INDEXES: usize = 5;
const MAX_INCLUDED: usize = 100;
pub const UNDEFINED_KEY: &str = "Invalid KeySchema: Some index key attribute have no definition";

/// The key attributes of a table and its indexes, each once.
pub fn key_attributes(schema: &TableSchema) -> Vec<&KeyAttribute> {
    let mut attributes = Vec::new();
    for attribute in schema.key.attributes().chain(schema.indexes.iter().flat_map(|index| index.key.attributes())) {
        if !attributes.contains(&attribute) {
            attributes.push(attribute);
        }
    }
    attributes
}

pub fn show_names<'a>(attributes: impl IntoIterator<Item = &'a KeyAttribute>) -> String {
    let names = Vec::from_iter(attributes.into_iter().map(|attribute| attribute.name.as_str()));
    format!("[{}]", echo(&names.join(", ")))
}

pub fn read_attributes(list: Member, violations: &mut Violations) -> Result<Vec<KeyAttribute>, Error> {
    violations.count(list, 0..=MAX_LIST)?;
    let mut attributes = Vec::new();
    for definition in list.elements()?.take(MAX_LIST) {
        let name = violations.attribute_name(definition)?.to_owned();
        let member = violations.require(definition.get("AttributeType"));
        let key_type = match violations.one_of(member, &["B", "N", "S"])? {
            Some("B") => KeyType::Binary,
            Some("N") => KeyType::Number,
            _ => KeyType::String,
        };
        attributes.push(KeyAttribute { name, key_type });
    }
    Ok(attributes)
}

/// Names of attributes, each with `HASH` or `RANGE`.
pub struct KeyDefinition<'a>(Vec<(&'a str, &'a str)>);

impl<'a> KeyDefinition<'a> {
    pub fn read(owner: Member<'_, 'a>, most: usize, violations: &mut Violations) -> Result<Self, Error> {
        let list = violations.require(owner.get("KeySchema"));
        violations.count(list, 1..=most)?;
        let mut elements = Vec::new();
        for element in list.elements()?.take(most) {
            let name = violations.attribute_name(element)?;
            let role = violations.require(element.get("KeyType"));
            elements.push((name, violations.one_of(role, &["HASH", "RANGE"])?.unwrap_or_default()));
        }
        Ok(Self(elements))
    }

    pub fn resolve(&self, attributes: &[KeyAttribute]) -> Result<KeySchema, Error> {
        if attributes.len() < self.0.len() {
            return Err(Error::invalid(UNDEFINED_KEY));
        }
        let defined = |name: &str| match attributes.iter().find(|attribute| attribute.name == name) {
            Some(attribute) => Ok(attribute.clone()),
            None => Err(Error::parameter(format!(
                "Some index key attributes are not defined in AttributeDefinitions. Keys: [{}], \
                 AttributeDefinitions: {}",
                Vec::from_iter(self.0.iter().map(|(name, _)| *name)).join(", "),
                show_names(attributes)
            ))),
        };
        let problem = match self.0.as_slice() {
            [(partition, "HASH")] => return Ok(KeySchema { partition: defined(partition)?, sort: None }),
            [(partition, "HASH"), (sort, _)] if partition == sort => {
                "Both the Hash Key and the Range Key element in the KeySchema have the same name"
            }
            [(partition, "HASH"), (sort, "RANGE")] => {
                return Ok(KeySchema { partition: defined(partition)?, sort: Some(defined(sort)?) });
            }
            [(_, "HASH"), ..] => "Invalid KeySchema: The second KeySchemaElement is not a RANGE key type",
            _ => "Invalid KeySchema: The first KeySchemaElement is not a HASH key type",
        };
        Err(Error::invalid(problem))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IndexKind {
    Global,
    Local,
}

pub struct IndexDefinition<'a> {
    pub name: &'a str,
    pub throughput: Throughput,
    kind: IndexKind,
    key: KeyDefinition<'a>,
    projection: Option<&'a str>,
    included: Vec<&'a str>,
}

impl<'a> IndexDefinition<'a> {
    pub fn read(index: Member<'_, 'a>, kind: IndexKind, violations: &mut Violations) -> Result<Self, Error> {
        let key = KeyDefinition::read(index, if kind == IndexKind::Global { 8 } else { 2 }, violations)?;
        let projection = violations.require(index.get("Projection"));
        let names = projection.json.object()?.get("NonKeyAttributes").elements()?;
        violations.count(projection.get("NonKeyAttributes"), 1..=20)?;
        let name = violations.require(index.get("IndexName"));
        Ok(Self {
            kind,
            key,
            projection: violations.one_of(projection.get("ProjectionType"), &["ALL", "INCLUDE", "KEYS_ONLY"])?,
            included: names.map(|name| name.text_or_empty()).collect::<Result<_, _>>()?,
            name: violations.name(name)?,
            throughput: if kind == IndexKind::Global {
                Throughput::read(index, violations)?
            } else {
                Throughput::default()
            },
        })
    }

    /// Validates the definition against the table's key. The index has number 0 until the store assigns one.
    pub fn resolve(&self, attributes: &[KeyAttribute], table: &KeySchema) -> Result<Index, Error> {
        let is_global = self.kind == IndexKind::Global;
        if is_global && matches!(self.key.0.as_slice(), [(_, "HASH"), (_, "HASH")] | [_, _, _, ..]) {
            return Err(Error::unsupported("This KeySchema", "indexes with multi-attribute keys"));
        }
        if !is_global && table.sort.is_none() {
            return Err(Error::parameter(
                "Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex",
            ));
        }
        let key = self.key.resolve(attributes)?;
        let name = self.name.to_owned();
        if !is_global && key.sort.is_none() {
            return Err(Error::parameter(format!("Index KeySchema does not have a range key for index: {name}")));
        }
        if !is_global && key.partition != table.partition {
            return Err(Error::parameter(format!(
                "Index KeySchema does not have the same leading hash key as table KeySchema for index: {name}. index \
                 hash key: {}, table hash key: {}",
                key.partition.name, table.partition.name
            )));
        }
        Ok(Index { name, key, projection: self.projection()?, is_global, number: 0, is_backfilling: false })
    }

    fn projection(&self) -> Result<IndexProjection, Error> {
        let problem = match (self.projection, self.included.as_slice()) {
            (None, _) => "Unknown ProjectionType: null",
            (Some("ALL"), []) => return Ok(IndexProjection::All),
            (Some("KEYS_ONLY"), []) => return Ok(IndexProjection::KeysOnly),
            (Some(_), []) => "ProjectionType is INCLUDE, but NonKeyAttributes is not specified",
            (Some("INCLUDE"), names) if names.iter().all(|name| (1..=255).contains(&name.len())) => {
                return Ok(IndexProjection::Include(names.iter().map(|name| name.to_string()).collect()));
            }
            (Some("INCLUDE"), _) => "The names in NonKeyAttributes must have 1 to 255 bytes",
            (Some(other), _) => &format!("ProjectionType is {other}, but NonKeyAttributes is specified"),
        };
        Err(Error::parameter(problem))
    }
}

/// A global index is billed as its table is.
pub fn check_index_billing(name: &str, index: Throughput, table: Throughput) -> Result<(), Error> {
    match (index.is_provisioned(), table.is_provisioned()) {
        (true, false) => Err(Error::parameter(format!(
            "ProvisionedThroughput should not be specified for index: {name} when BillingMode is PAY_PER_REQUEST"
        ))),
        (false, true) => Err(Error::parameter(format!("ProvisionedThroughput must be specified for index: {name}"))),
        _ => Ok(()),
    }
}

pub fn check_index_limits(schema: &TableSchema) -> Result<(), Error> {
    let globals = schema.global_indexes().count();
    let mut included = 0;
    for index in &schema.indexes {
        if let IndexProjection::Include(names) = &index.projection {
            included += names.len();
        }
    }
    let problem = if schema.indexes.len() - globals > MAX_LOCAL_INDEXES {
        format!("Number of LocalSecondaryIndexes exceeds per-table limit of {MAX_LOCAL_INDEXES}")
    } else if globals > MAX_GLOBAL_INDEXES {
        format!("GlobalSecondaryIndex count exceeds the per-table limit of {MAX_GLOBAL_INDEXES}")
    } else if included > MAX_INCLUDED {
        format!("Number of projected attributes in all indexes exceeds limit of {MAX_INCLUDED}")
    } else {
        return Ok(());
    };
    Err(Error::parameter(problem))
}
