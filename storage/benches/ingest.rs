//! Measures how much time a new owner would save by ingesting SST files instead of writing batches. The benchmark
//! writes 1 KB records in key order directly to RocksDB, until all records are in synced tables (decision 61).

use std::error::Error;
use std::path::Path;
use std::time::Instant;

use rocksdb::{DB, Options, SstFileWriter, WriteBatch};

const RECORDS: u32 = 250_000;
const VALUE_LEN: usize = 1000;

/// The number of records in one transfer step, and in one slice.
const BATCH: usize = 200;
const TABLE: usize = 10_000;

type Record = ([u8; 4], [u8; VALUE_LEN]);
type Outcome<T = ()> = Result<T, Box<dyn Error>>;

fn batches(db: &DB, records: &[Record]) -> Outcome {
    for records in records.chunks(BATCH) {
        let mut batch = WriteBatch::default();
        records
            .iter()
            .for_each(|(key, value)| batch.put(key, value));
        db.write(batch)?;
        db.flush_wal(true)?;
    }
    Ok(db.flush()?)
}

fn tables(db: &DB, records: &[Record]) -> Outcome {
    let (options, path) = (Options::default(), db.path().join("incoming"));
    for records in records.chunks(TABLE) {
        let mut table = SstFileWriter::create(&options);
        table.open(&path)?;
        records
            .iter()
            .try_for_each(|(key, value)| table.put(key, value))?;
        table.finish()?;
        db.ingest_external_file(vec![&path])?;
    }
    Ok(())
}

fn seconds_per_gigabyte(store: fn(&DB, &[Record]) -> Outcome, records: &[Record]) -> Outcome<f64> {
    let directory = tempfile::tempdir_in(Path::new(env!("CARGO_TARGET_TMPDIR")))?;
    let (db, began) = (DB::open_default(&directory)?, Instant::now());
    store(&db, records)?;
    Ok(began.elapsed().as_secs_f64() * 1e9 / size_of_val(records) as f64)
}

fn main() -> Outcome {
    let records = Vec::from_iter((0..RECORDS).map(|key| (key.to_be_bytes(), rand::random())));
    for _ in 0..3 {
        let [batches, tables] = [
            seconds_per_gigabyte(batches, &records)?,
            seconds_per_gigabyte(tables, &records)?,
        ];
        println!("batches {batches:.1} s/GB, tables {tables:.1} s/GB");
    }
    Ok(())
}
