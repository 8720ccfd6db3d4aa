#!/bin/sh
# RocksDB 11.8.1: point-in-time recovery can return a state that the database never had.
#
# One would expect: the default recovery mode, kPointInTimeRecovery, keeps a prefix of the writes. A power cut may take
# the last unsynced ones, but no write survives an earlier one.
#
# What happens: a full memtable begins a new log, and the old one is not synced for it. If the old log then has only
# the length of its last sync while the new one has reached the disk, both are replayed without an error, and the
# writes between them are missing. kAbsoluteConsistency does the same. Only `track_and_verify_wals`, which is off by
# default and marked experimental, stops at the gap (https://github.com/facebook/rocksdb/issues/12488).
#
# Why it matters: we write a clock behind the records that it speaks of. A store with the clock and without the records
# tells the other owners that they were deleted. The last sequence number does not show the gap, either.
#
# Needs g++ and micromamba; CONDA=conda or CONDA=mamba takes one of these instead. Exits with 1 if the behaviour has
# changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
"${CONDA:-micromamba}" create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge rocksdb=11.8.1 >install.log 2>&1 || { cat install.log; exit 1; }

cat > show.cpp <<'CPP'
#include <filesystem>
#include <iostream>
#include <rocksdb/db.h>
#include <rocksdb/version.h>

using namespace rocksdb;

void check(const Status& status) {
    if (!status.ok()) {
        std::cout << "CHANGED: " << status.ToString() << std::endl;
        std::exit(1);
    }
}

// Writes a (synced), b, and c into the next log. Returns the keys after the first log has lost what was not synced.
std::string survivors(const std::string& name, WALRecoveryMode mode, bool verifies) {
    Options options;
    options.create_if_missing = true;
    options.wal_recovery_mode = mode;
    options.track_and_verify_wals = verifies;
    options.write_buffer_size = 1 << 20;
    // So that the flush has not begun when the power goes.
    options.min_write_buffer_number_to_merge = 2;
    options.max_write_buffer_number = 4;
    std::unique_ptr<DB> db;
    std::unique_ptr<WalFile> synced;
    check(DB::Open(options, name, &db));
    check(db->Put({}, "a", "small"));
    check(db->SyncWAL());
    check(db->GetCurrentWalFile(&synced));
    check(db->Put({}, "b", std::string(2 << 20, 'b')));
    check(db->Put({}, "c", "small"));
    std::filesystem::copy(name, name + ".cut");
    std::filesystem::resize_file(name + ".cut" + synced->PathName(), synced->SizeFileBytes());
    db.reset();
    check(DB::Open(options, name + ".cut", &db));
    std::string keys, value;
    for (auto key : {"a", "b", "c"}) keys += db->Get({}, key, &value).ok() ? key : "-";
    std::cout << name << ": " << keys << ", last sequence number " << db->GetLatestSequenceNumber() << std::endl;
    return keys;
}

int main() {
    std::cout << "RocksDB " << GetRocksVersionAsString() << std::endl;
    bool same = survivors("point-in-time", WALRecoveryMode::kPointInTimeRecovery, false) == "a-c";
    same &= survivors("absolute", WALRecoveryMode::kAbsoluteConsistency, false) == "a-c";
    same &= survivors("verified", WALRecoveryMode::kPointInTimeRecovery, true) == "a--";
    if (!same) std::cout << "CHANGED" << std::endl;
    return !same;
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"
./show
