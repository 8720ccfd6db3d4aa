//! The dedup entries of an item from cluster version 4 on: about 11 bytes each, since every write stores all of them.
//!
//! ```text
//!   request id u64 | milliseconds | timestamp's counter * 16 + verdict | version | number, if the verdict has one
//! ```
//!
//! All but the id are MessagePack integers. The milliseconds and the version are differences from the entry before.

use bytes::{Buf, BufMut};
use rmp::decode::read_int;
use rmp::encode::write_sint;

use super::dedup::{ENTRY_LEN, Entry};

/// The length of an entry without a number, whose differences are small.
pub(super) const PACKED_LEN_MIN: usize = 11;

const COUNTER_BITS: u32 = 16;
const VERDICT_BITS: u32 = 4;

/// Whether the verdict with this tag has a number: `Changed`, `OutOfRange` and `Integer`.
fn has_number(tag: u8) -> bool {
    matches!(tag, 0 | 3 | 5)
}

pub(super) fn pack(entries: &[Entry], out: &mut Vec<u8>) {
    let (mut last_ms, mut last_version) = (0, 0);
    for entry in entries {
        let mut fields = &entry[..];
        out.put_u64(fields.get_u64());
        let (stamp, version, tag, number) = (fields.get_u64(), fields.get_i64(), fields.get_u8(), fields.get_i64());
        let (ms, counter) = ((stamp >> COUNTER_BITS).cast_signed(), i64::from(stamp as u16));
        // Writing to memory can't fail.
        let _ = write_sint(out, ms - last_ms);
        let _ = write_sint(out, counter << VERDICT_BITS | i64::from(tag));
        let _ = write_sint(out, version.wrapping_sub(last_version));
        if has_number(tag) {
            let _ = write_sint(out, number);
        }
        (last_ms, last_version) = (ms, version);
    }
}

pub(super) fn unpack(mut bytes: &[u8]) -> Option<Vec<Entry>> {
    let mut entries = Vec::with_capacity(bytes.len() / PACKED_LEN_MIN + 1);
    let (mut ms, mut version) = (0_i64, 0_i64);
    while !bytes.is_empty() {
        let id = bytes.try_get_u64().ok()?;
        ms = ms.wrapping_add(read_int(&mut bytes).ok()?);
        let counter_and_tag: u32 = read_int(&mut bytes).ok()?;
        version = version.wrapping_add(read_int(&mut bytes).ok()?);
        let (counter, tag) = ((counter_and_tag >> VERDICT_BITS) as u16, (counter_and_tag % (1 << VERDICT_BITS)) as u8);
        let mut entry = [0; ENTRY_LEN];
        let mut fields = &mut entry[..];
        fields.put_u64(id);
        fields.put_i64(ms << COUNTER_BITS | i64::from(counter));
        fields.put_i64(version);
        fields.put_u8(tag);
        fields.put_i64(if has_number(tag) { read_int(&mut bytes).ok()? } else { 0 });
        entries.push(entry);
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry((id, stamp, version, tag, number): (u64, u64, u64, u8, i64)) -> Entry {
        let number = if has_number(tag) { number } else { 0 };
        let fields = [&[id, stamp, version].map(u64::to_be_bytes).concat()[..], &[tag], &number.to_be_bytes()];
        fields.concat().try_into().unwrap()
    }

    fn packed(entries: &[Entry]) -> Vec<u8> {
        let mut bytes = Vec::new();
        pack(entries, &mut bytes);
        bytes
    }

    #[test]
    fn the_packed_form_never_changes() {
        let entries = [(1, 1000 << 16, 500, 6, 0), (2, 997 << 16 | 2, 501, 0, -7)].map(entry);
        let first = [0, 0, 0, 0, 0, 0, 0, 1, 0xcd, 3, 0xe8, 6, 0xcd, 1, 0xf4];
        let second = [0, 0, 0, 0, 0, 0, 0, 2, 0xfd, 32, 1, 0xf9];
        assert_eq!(packed(&entries), [&first[..], &second].concat());
    }

    #[test]
    fn the_entries_of_a_busy_item_take_about_a_third_of_their_bytes() {
        let entries = Vec::from_iter((0..256).map(|at| entry((at, (1 << 56) + (at << 18), (1 << 58) + at, 6, 0))));
        assert_eq!(packed(&entries).len(), 256 * PACKED_LEN_MIN + 16);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn any_entries_are_unpacked_as_they_were(
            fields in prop::collection::vec((any::<u64>(), any::<u64>(), any::<u64>(), 0..=8_u8, any::<i64>()), 1..9),
        ) {
            let entries = Vec::from_iter(fields.into_iter().map(entry));
            let bytes = packed(&entries);
            prop_assert_eq!(unpack(&bytes), Some(entries));
            prop_assert_eq!(unpack(&bytes[..bytes.len() - 1]), None);
        }
    }
}
