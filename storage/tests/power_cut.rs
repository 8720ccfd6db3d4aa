//! A power cut at each acknowledgement of several writers. The system calls tell which bytes of the log it would leave.

use std::fs::{self, File};
use std::io::Write;
use std::sync::Mutex;
use std::thread;

use cartwheel::store::{Batch, Durability, Family};
use tempfile::TempDir;

use crate::contract::Shard;
use crate::rocks::Rocks;
use crate::strace::Call;
use crate::{child, strace};

const CHILD: &str = "power_cut::child_with_several_writers";
const SHARDS: u16 = 8;
/// So few that the log has one block, in which no record is split.
const BATCHES: usize = 12;

fn key(shard: u16, number: usize) -> String {
    format!("batch-{shard}-{number:02}")
}

/// The bytes of the log that were written before the last sync among these calls began.
fn synced_len(calls: &[Call], log: &str) -> usize {
    let syncs =
        calls.iter().filter(|call| call.file == log && call.name.contains("sync") && call.answer.starts_with('0'));
    let before = &calls[..syncs.map(|sync| sync.begun_after).max().unwrap_or(0)];
    let writes = before.iter().filter(|call| call.file == log && call.name.contains("write"));
    writes.map(|write| write.answer.parse::<usize>().unwrap()).sum()
}

/// The sequence number of the last write in a log.
fn last_write(mut log: &[u8]) -> u64 {
    const WHOLE_BATCH: u8 = 1;
    let mut last = 0;
    while let Some(([.., low, high, kind], rest)) = log.split_first_chunk::<7>() {
        let record;
        (record, log) = rest.split_at(u16::from_le_bytes([*low, *high]).into());
        if *kind == WHOLE_BATCH {
            let (first, count) = (record[..8].try_into().unwrap(), record[8..12].try_into().unwrap());
            last = u64::from_le_bytes(first) + u64::from(u32::from_le_bytes(count)) - 1;
        }
    }
    last
}

#[test]
#[ignore = "needs strace: `make test` runs it where that works"]
fn a_power_cut_leaves_each_acknowledged_batch_and_each_marked_write_with_strace() {
    let directory = TempDir::new().unwrap();
    // A slow sync lets the other writers write meanwhile.
    let options = ["-e", "trace=write,fdatasync,fsync", "-e", "inject=fdatasync:delay_enter=2000"];
    let calls = strace::calls(&options, CHILD, directory.path());
    let name = &calls.iter().rfind(|call| call.file.ends_with(".log")).unwrap().file;
    let log = fs::read(name).unwrap();
    let lines = fs::read_to_string(directory.path().join("acknowledgements")).unwrap();
    let cuts = Vec::from_iter(calls.iter().filter(|call| call.file.ends_with("/acknowledgements")));
    assert_eq!([cuts.len(), lines.lines().count()], [usize::from(SHARDS) * BATCHES; 2]);
    let mut cuts_with_a_loss = 0;
    for (cut, line) in cuts.into_iter().zip(lines.lines()) {
        let (key, mark) = line.split_once(' ').unwrap();
        let before = &calls[..cut.begun_after];
        let left = &log[..synced_len(before, name)];
        assert!(left.windows(key.len()).any(|bytes| bytes == key.as_bytes()), "{key} is lost");
        assert!(mark.parse::<u64>().unwrap() <= last_write(left), "the mark {mark} has passed an unsynced write");
        let written = before.iter().filter(|call| call.file == *name && call.name == "write");
        cuts_with_a_loss +=
            usize::from(written.map(|call| call.answer.parse::<usize>().unwrap()).sum::<usize>() > left.len());
    }
    assert!(cuts_with_a_loss > 0, "no writer has overlapped the sync of another");
}

#[test]
fn child_with_several_writers() {
    let Some(directory) = child::directory() else {
        return;
    };
    let rocks = Rocks::at(&directory.join("store"));
    let acknowledgements = Mutex::new(File::create(directory.join("acknowledgements")).unwrap());
    let (acknowledgements, mark) = (&acknowledgements, &directory.join("store/cartwheel.synced"));
    let shards = Vec::from_iter((0..SHARDS).map(|shard| Shard::attach(&rocks, shard, 1)));
    thread::scope(|threads| {
        for (id, shard) in (0..).zip(shards) {
            threads.spawn(move || {
                for number in 0..BATCHES {
                    let mut batch = Batch::new();
                    batch.put(Family::Objects, key(id, number).into(), "value".into());
                    shard.commit(batch, Durability::Synced);
                    let marked = u64::from_be_bytes(*fs::read(mark).unwrap().first_chunk().unwrap());
                    let line = format!("{} {marked}\n", key(id, number));
                    acknowledgements.lock().unwrap().write_all(line.as_bytes()).unwrap();
                }
            });
        }
    });
}
