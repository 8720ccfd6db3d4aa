//! A store whose records were flushed before its leaves and clocks, and whose logs are gone.

use cartwheel::gc::ClockKey;
use cartwheel::key::PartitionId;
use cartwheel::merkle::Recount;
use cartwheel::store::{Family, StoreError};
use cartwheel::transfer::StoreState;
use cartwheel_memory_store::Image;

/// The store with the records of an earlier image, as `serve --accept-lost-writes` opens it.
pub fn opened_without_logs(mut image: Image, flushed: &Image, partition_bits: u8) -> Result<Image, StoreError> {
    image.roll_back(Family::Objects, flushed);
    let entries = |family| {
        let entries = image.entries(family);
        entries.map(|(key, value)| (key.clone(), value.clone()))
    };
    let mut recount = Recount::new(partition_bits, entries(Family::Trees).map(Ok))?;
    for partition in (0..=u16::MAX).take(1 << partition_bits) {
        let records = entries(Family::Objects);
        let records = records.filter(|(key, _)| key.starts_with(&partition.to_be_bytes()));
        recount.add(PartitionId(partition), records.map(Ok))?;
    }
    let keys = entries(Family::Meta).map(|(key, _)| key);
    let clocks = keys.filter(|key| ClockKey::parse(key).is_some());
    let mark = entries(Family::Meta).find(|(key, _)| key == StoreState::KEY);
    let batch = recount.after_lost_writes(clocks, mark.as_ref().map(|(_, mark)| mark));
    image.apply(&batch);
    Ok(image)
}
