//! The settings of a table that are only reported, so that tools find what they have set.

use std::collections::BTreeMap;

use cartwheel_items::Json;
use cartwheel_wire::table::{StreamView, TableSchema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::constraints::{Member, Violations};
use crate::error::Error;
use crate::store::Store;
use crate::stream_names::{VIEWS, view_name};

pub const MAX_UNITS: i64 = 1_000_000_000_000;
pub const PROVISIONED: [&str; 2] = ["ReadCapacityUnits", "WriteCapacityUnits"];
pub const ON_DEMAND: [&str; 2] = ["MaxReadRequestUnits", "MaxWriteRequestUnits"];
pub const WARM: [&str; 2] = ["ReadUnitsPerSecond", "WriteUnitsPerSecond"];
pub const NO_UNITS_ON_DEMAND: &str =
    "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST";

/// For reads and for writes; zero where none are set.
pub type Units = [i64; 2];

/// Removes the members that have their defaults, and tells whether anything is left.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| prune(member));
            !members.is_empty()
        }
        Value::Array(units) => units.iter().any(|units| *units != 0),
        other => !other.is_null(),
    }
}

/// Of a table or a global index.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Throughput {
    pub units: Units,
    pub max: Units,
    pub warm: Units,
}

/// `{}` for an on-demand table with the defaults.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    pub table: Throughput,
    pub indexes: BTreeMap<String, Throughput>,
    pub class: Option<String>,
    /// `Some(true)` if `SSESpecification` has enabled encryption, and otherwise left out.
    pub is_encrypted: Option<bool>,
}

impl Settings {
    pub fn of(schema: &TableSchema) -> Self {
        serde_json::from_str(&schema.settings).unwrap_or_default()
    }

    pub fn encode(&self) -> String {
        let mut settings = json!(self);
        prune(&mut settings);
        settings.to_string()
    }
}

impl Throughput {
    /// A maximum of -1 asks for its removal.
    pub fn read(owner: Member, violations: &mut Violations) -> Result<Self, Error> {
        let mut throughput = Self::default();
        let provisioned = owner.get("ProvisionedThroughput");
        for side in [1, 0] {
            if !provisioned.json.object()?.is_null() {
                let member = violations.require(provisioned.get(PROVISIONED[side]));
                throughput.units[side] = violations.integer(member, 1..=i64::MAX)?.unwrap_or(0);
            }
        }
        for side in [0, 1] {
            let units = throughput.units[side];
            if units > MAX_UNITS {
                return Err(Error::invalid(format!("Given value {units} for {} is out of bounds", PROVISIONED[side])));
            }
            let max = owner.json.get("OnDemandThroughput").object()?.get(ON_DEMAND[side]).integer()?;
            if matches!(max, Some(0 | ..=-2)) {
                let member = ON_DEMAND[side];
                return Err(Error::parameter(format!(
                    "Requested {member} for OnDemandThroughput for table is outside of valid range"
                )));
            }
            throughput.max[side] = max.unwrap_or(0);
            let warm = violations.integer(owner.get("WarmThroughput").get(WARM[side]), 1..=MAX_UNITS)?;
            throughput.warm[side] = warm.unwrap_or(0);
        }
        Ok(throughput)
    }

    pub fn is_provisioned(&self) -> bool {
        self.units != [0; 2]
    }

    /// The member of `OnDemandThroughput` that is set, if any is.
    pub fn maximum(&self) -> Option<&'static str> {
        self.max.iter().position(|max| *max != 0).map(|side| ON_DEMAND[side])
    }

    /// Copies the figures that `change` has set: 0 keeps the old figure, and -1 clears it.
    pub fn merge(&mut self, change: Self) {
        let own = self.units.iter_mut().chain(&mut self.max).chain(&mut self.warm);
        for (own, new) in own.zip([change.units, change.max, change.warm].into_iter().flatten()) {
            if new != 0 {
                *own = new.max(0);
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BillingMode {
    Provisioned,
    OnDemand,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StreamChange {
    Keep,
    Enable(StreamView),
    Disable,
}

/// The members that `CreateTable` and `UpdateTable` share.
pub struct Options<'a> {
    pub mode: Option<BillingMode>,
    pub throughput: Throughput,
    pub class: Option<&'a str>,
    pub is_protected: Option<bool>,
    pub is_encrypted: Option<bool>,
    pub stream: StreamChange,
}

impl<'a> Options<'a> {
    pub fn read(store: &impl Store, root: Member<'_, 'a>, violations: &mut Violations) -> Result<Self, Error> {
        refuse_unsupported(root.json)?;
        let is_encrypted = read_encryption(store, root.json)?;
        let mode = violations.one_of(root.get("BillingMode"), &["PROVISIONED", "PAY_PER_REQUEST"])?;
        Ok(Self {
            mode: mode.map(|mode| if mode == "PROVISIONED" { BillingMode::Provisioned } else { BillingMode::OnDemand }),
            throughput: Throughput::read(root, violations)?,
            class: violations.one_of(root.get("TableClass"), &["STANDARD", "STANDARD_INFREQUENT_ACCESS"])?,
            is_protected: root.json.get("DeletionProtectionEnabled").flag()?,
            is_encrypted,
            stream: read_stream(root.get("StreamSpecification"), violations)?,
        })
    }
}

fn read_stream(specification: Member, violations: &mut Violations) -> Result<StreamChange, Error> {
    let is_enabled = specification.json.object()?.get("StreamEnabled").flag()?;
    let name = violations.one_of(specification.get("StreamViewType"), &VIEWS.map(view_name))?;
    match (is_enabled, VIEWS.into_iter().find(|view| name == Some(view_name(*view)))) {
        (Some(true), Some(view)) => Ok(StreamChange::Enable(view)),
        (Some(true), None) if name.is_none() => {
            Err(Error::parameter("StreamViewType must be specified when StreamEnabled is true"))
        }
        (Some(false), _) => Ok(StreamChange::Disable),
        _ => Ok(StreamChange::Keep),
    }
}

/// `Enabled` of `SSESpecification`. Only the volumes of the nodes can be encrypted, and by no key that a client names.
fn read_encryption(store: &impl Store, request: Json) -> Result<Option<bool>, Error> {
    let specification = request.get("SSESpecification").object()?;
    let is_enabled = specification.get("Enabled").flag()?;
    if is_enabled == Some(true) && !store.has_encrypted_volume() {
        return Err(Error::invalid(
            "SSESpecification needs encrypted volumes: encrypt the volumes of the nodes, and then set \
             storage.encrypted_volume = true in each node's configuration",
        ));
    }
    if is_enabled == Some(true) && specification.has("KMSMasterKeyId") {
        return Err(Error::unsupported("KMSMasterKeyId", "KMS keys; leave the key out"));
    }
    Ok(is_enabled)
}

/// Refuses the features that Cartwheel lacks. Clients rely on their effect, so they can't just be stored and reported.
fn refuse_unsupported(request: Json) -> Result<(), Error> {
    for (member, feature) in [
        ("VectorIndexes", "vector indexes"),
        ("VectorIndexUpdates", "vector indexes"),
        ("ResourcePolicy", "resource policies"),
        ("ReplicaUpdates", "global tables"),
        ("MultiRegionConsistency", "global tables"),
        ("GlobalTableSourceArn", "global tables"),
        ("GlobalTableWitnessUpdates", "global tables"),
        ("GlobalTableSettingsReplicationMode", "global tables"),
    ] {
        if request.has(member) {
            return Err(Error::unsupported(member, feature));
        }
    }
    Ok(())
}
