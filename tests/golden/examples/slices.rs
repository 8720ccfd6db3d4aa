//! Bulk reads and writes of a slice.

use bytes::Bytes;
use cartwheel::anti_entropy::transfer::Page;
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{KeyLogPage, KeyLogRead};
use cartwheel::message::client::{SliceLeaves, SlicePage, SliceRead, SliceSums, SliceWrite, SliceWritten};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let (partition, n) = (7, 3);
    let records = Page::pack(&[(Bytes::from_static(b"stored key"), Bytes::from_static(b"record"))]);
    vec![
        request(
            "a whole slice",
            SliceRead {
                partition,
                n,
                leaves: (0, 1024),
                after: Bytes::new(),
                bytes_max: 1 << 20,
                keyspace: None,
                keys: Vec::new(),
            },
        ),
        reply::<SliceRead>(
            "the last page",
            SlicePage { records: records.clone(), through: Bytes::new(), requests: (900, 2) },
        ),
        request(
            "one key",
            SliceRead {
                partition,
                n,
                leaves: (0, 0),
                after: Bytes::new(),
                bytes_max: 1 << 20,
                keyspace: None,
                keys: vec!["stored key".into()],
            },
        ),
        request(
            "of two leaves",
            KeyLogRead { partition, keyspace: Keyspace(n), leaves: vec![5, 1023], before: None, blocks: 4 },
        ),
        reply::<KeyLogRead>(
            "with older changes behind",
            KeyLogPage {
                sums: vec![Some(7), None],
                records: 900,
                changes: "packed changes".into(),
                older: Some(96),
                origins_digest: 11,
            },
        ),
        request("a slice", SliceLeaves { partition, n, keyspace: None }),
        reply::<SliceLeaves>("three of the sums", SliceSums { sums: vec![Some(0), Some(0x0123_4567_89ab_cdef), None] }),
        request("one record", SliceWrite { partition, n, records, keyspace: None }),
        reply::<SliceWrite>("one new record", SliceWritten { stored: 1, skipped: 0 }),
    ]
}
