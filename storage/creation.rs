//! Creation and verification of a store's identity and fixed settings.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::store::{Batch, Family, Identity, StoreError};

use crate::OpenError;
use crate::engine::Engine;
use crate::journal::Journal;

/// Returns the identity of the store. A new store saves the wanted identity durably.
pub(crate) fn identity(
    engine: &Arc<Engine>,
    path: &Path,
    wanted: Identity,
    settings: &FixedSettings,
) -> Result<Identity, OpenError> {
    let failed = |source| OpenError::Failed { path: path.to_owned(), source };
    match engine.get(Family::Meta, Identity::KEY).map_err(failed)? {
        Some(stored) => {
            let found = known(&stored, wanted);
            let found = found.map_err(|error| OpenError::of_identity(path.to_owned(), error))?;
            let stored = engine.get(Family::Meta, FixedSettings::KEY);
            check_settings(stored.map_err(failed)?, path, settings)?;
            Ok(found)
        }
        None if engine.is_new() => mint(engine, wanted, settings).map_err(failed),
        None => Err(OpenError::NoIdentity { path: path.to_owned() }),
    }
}

fn known(stored: &[u8], wanted: Identity) -> Result<Identity, cartwheel::store::IdentityError> {
    let found = Identity::decode(stored)?;
    found.check(&wanted)?;
    Ok(found)
}

fn check_settings(stored: Option<Bytes>, path: &Path, wanted: &FixedSettings) -> Result<(), OpenError> {
    let path = path.to_owned();
    let damaged = |cause| OpenError::DamagedSettings { path: path.clone(), cause };
    let stored = stored.ok_or_else(|| {
        damaged("there are none, as in stores of earlier versions; start with a new directory".to_owned())
    })?;
    let found = FixedSettings::decode(&stored).map_err(|error| damaged(error.cause))?;
    let checked = found.check(wanted);
    checked.map_err(|conflict| OpenError::SettingDiffers { path, conflict })
}

/// Writes the identity and the fixed settings in one batch, so that a store has either both or neither.
fn mint(engine: &Arc<Engine>, wanted: Identity, settings: &FixedSettings) -> Result<Identity, StoreError> {
    let mut batch = Batch::new();
    let key = Bytes::from_static(Identity::KEY);
    batch.put(Family::Meta, key, wanted.encode());
    let key = Bytes::from_static(FixedSettings::KEY);
    batch.put(Family::Meta, key, settings.encode());
    engine.write([&batch].into_iter())?;
    engine.sync()?;
    Ok(wanted)
}
