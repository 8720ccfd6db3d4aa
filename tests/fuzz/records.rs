//! Stored records, with and without a valid checksum.

#![no_main]

use bytes::Bytes;
use cartwheel::version::{ConflictRule, Record};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = Record::decode(&Bytes::copy_from_slice(bytes));
    let checked = [&[1][..], &crc32c::crc32c(bytes).to_be_bytes(), bytes].concat();
    if let Ok(record) = Record::decode(&checked.into()) {
        assert!(Record::decode(&record.encode()).is_ok());
        for rule in [ConflictRule::Siblings, ConflictRule::Lww] {
            Record::new().merge(&record, rule);
        }
    }
});
