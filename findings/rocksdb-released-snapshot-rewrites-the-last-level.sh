#!/bin/sh
# RocksDB 11.8.1: the release of a snapshot can rewrite tables of the last level that hold no old version.
#
# One would expect: a snapshot is a way to read. With no write between its creation and its release, it has kept nothing
# alive, so its release leaves nothing to compact.
#
# What happens: a table that was moved to the last level keeps its sequence numbers. The first release of a snapshot
# marks such tables for compaction, and RocksDB rewrites them.
#
# Why it matters: a large record is read in two steps, its stub and its blob (decision 91). A snapshot around the two
# reads would let a get start compactions of tables that nothing has changed.
#
# Needs Linux, g++ and micromamba; CONDA=conda or CONDA=mamba takes one of these instead. Exits with 1 if the
# behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
"${CONDA:-micromamba}" create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge rocksdb=11.8.1 >install.log 2>&1 || { cat install.log; exit 1; }

cat > show.cpp <<'CPP'
#include <iostream>
#include <rocksdb/db.h>
#include <rocksdb/version.h>

using namespace rocksdb;

static std::string tables(DB& db) {
    db.WaitForCompact(WaitForCompactOptions());
    std::vector<LiveFileMetaData> files;
    db.GetLiveFilesMetaData(&files);
    std::string names;
    for (auto& file : files) names += file.name + " in level " + std::to_string(file.level) + " ";
    return names;
}

int main() {
    Options options;
    options.create_if_missing = true;
    options.level0_file_num_compaction_trigger = 1;
    std::unique_ptr<DB> db;
    if (!DB::Open(options, "db", &db).ok()) return 2;
    for (int key = 10000; key < 20000; key++) db->Put(WriteOptions(), std::to_string(key), "value");
    db->Flush(FlushOptions());
    db->Put(WriteOptions(), "later", "value");
    const std::string before = tables(*db), idle = tables(*db);
    db->ReleaseSnapshot(db->GetSnapshot());
    const std::string after = tables(*db);
    std::cout << "RocksDB " << GetRocksVersionAsString() << "\n  before the snapshot: " << idle
              << "\n  after its release:   " << after << std::endl;
    return before != idle || before == after;
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"
./show && echo "as described" || { echo "RocksDB behaves differently now"; exit 1; }
