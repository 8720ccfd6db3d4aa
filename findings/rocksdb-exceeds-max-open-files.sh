#!/bin/sh
# RocksDB 11.8.1: a database keeps more tables open than `max_open_files`, even while it is idle.
#
# One would expect: `max_open_files` is an upper limit, so that a process can set aside that many file descriptors.
#
# What happens: the table cache gets the limit minus ten, and divides it among 64 shards, each of which rounds up. With
# a limit of 20 or of 80, an idle database keeps 64 or 128 tables open after a scan. With 16 shards it keeps the limit.
#
# Why it matters: a node divides its file descriptors between the store and client connections, and the store fails if
# it can't open a file. A transfer leaves thousands of small tables, so the store uses fewer shards.
#
# Needs Linux, g++ and micromamba; CONDA=conda or CONDA=mamba takes one of these instead. Exits with 1 if the behaviour
# has changed.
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
    if (!status.ok()) throw std::runtime_error(status.ToString());
}

int open_tables(int limit, int shard_bits) {
    Options options;
    options.create_if_missing = true;
    options.max_open_files = limit;
    options.table_cache_numshardbits = shard_bits;
    std::unique_ptr<DB> db;
    check(DB::Open(options, "db-" + std::to_string(limit) + "-" + std::to_string(shard_bits), &db));
    // Tables that don't overlap are moved to deeper levels, and never merged.
    for (int key = 1000; key < 1600; key++) {
        check(db->Put({}, std::to_string(key), "value"));
        check(db->Flush({}));
    }
    check(db->WaitForCompact({}));
    {
        std::unique_ptr<Iterator> scan(db->NewIterator({}));
        for (scan->SeekToFirst(); scan->Valid(); scan->Next()) {}
        check(scan->status());
    }
    int open = 0;
    for (const auto& descriptor : std::filesystem::directory_iterator("/proc/self/fd")) {
        std::error_code closed;
        open += std::filesystem::read_symlink(descriptor, closed).extension() == ".sst";
    }
    std::cout << "RocksDB " << GetRocksVersionAsString() << ", 600 tables, max_open_files " << limit << ", "
              << (1 << shard_bits) << " shards: " << open << " tables are open" << std::endl;
    return open;
}

int main() {
    const int usual = Options().table_cache_numshardbits;
    const int low = open_tables(20, usual), high = open_tables(80, usual), with_fewer_shards = open_tables(80, 4);
    const bool is_as_described = low > 50 && high > 110 && with_fewer_shards <= 80;
    std::cout << (is_as_described ? "as described" : "RocksDB behaves differently now") << std::endl;
    return !is_as_described;
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"
./show
