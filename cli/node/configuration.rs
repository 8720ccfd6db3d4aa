//! Configuration of a node with extensions.

use cartwheel::config::{Config, MemoryParts};
use cartwheel_actors::extension::{Extension, ExtensionError, check};

use super::sources::Sources;
use super::{Asking, FirstContact, ServeError, present_memory};
use crate::error::failure::Failure;

/// Loads and validates a configuration. If the configuration names no members, a seed supplies the cluster's settings.
pub fn load(
    mut sources: Sources,
    extensions: &[Extension],
    asking: Asking,
) -> Result<(Config, MemoryParts, Option<FirstContact>), Failure> {
    let contact = FirstContact::complete(&mut sources, asking)?;
    let (config, memory) = validate(&sources, extensions)?;
    contact.iter().try_for_each(|contact| contact.check(&config))?;
    Ok((config, memory, contact))
}

/// Merges and validates the configuration layers, including the settings of extensions, and checks that this machine
/// has enough memory. Also returns the division of the memory budget.
fn validate(sources: &Sources, extensions: &[Extension]) -> Result<(Config, MemoryParts), Failure> {
    let config = sources.load()?;
    match check(extensions, &config) {
        Ok(()) => {}
        Err(ExtensionError::Settings(cause)) => return Err(sources.refused(cause).into()),
        Err(cause) => return Err(ServeError::Start(cause.into()).into()),
    }
    let present = present_memory()?;
    match config.memory.budget.divide(present) {
        Ok(memory) => Ok((config, memory)),
        Err(cause) => Err(sources.refused(cause.into()).into()),
    }
}
