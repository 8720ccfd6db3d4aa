#!/bin/sh
# RocksDB 11.8.1: opening an intact database without its merge operator destroys synced writes, and reports success.
#
# One would expect: the opening fails, or only the keys with merge operands can't be read. Either way a later opening
# with the operator finds everything.
#
# What happens: recovery takes the first merge operand in the log for corruption. The default mode,
# kPointInTimeRecovery, ends there and returns OK. Plain puts behind the operand are gone as well, and stay gone once the
# operator is back. kAbsoluteConsistency refuses the opening, and loses nothing.
#
# Why it matters: we write the leaves of Merkle trees as merge operands, in nearly every write. A tool that opens the
# directory of a node with default options cuts its log. The synced mark then keeps the node from starting.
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
#include <iostream>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/merge_operator.h>
#include <rocksdb/version.h>

using namespace rocksdb;

void check(const Status& status) {
    if (!status.ok()) {
        std::cout << "CHANGED: " << status.ToString() << std::endl;
        std::exit(1);
    }
}

// Puts a, merges b and puts c, all synced. Returns whether an opening without the operator succeeds, and the keys that
// one with the operator finds afterwards.
std::string survivors(const std::string& name, WALRecoveryMode mode) {
    Options with, without;
    with.create_if_missing = true;
    check(MergeOperator::CreateFromString({}, "stringappend", &with.merge_operator));
    without.wal_recovery_mode = mode;
    WriteOptions synced;
    synced.sync = true;
    std::unique_ptr<DB> db;
    check(DB::Open(with, name, &db));
    check(db->Put(synced, "a", "value"));
    check(db->Merge(synced, "b", "value"));
    check(db->Put(synced, "c", "value"));
    db.reset();
    Status opened = DB::Open(without, name, &db);
    db.reset();
    check(DB::Open(with, name, &db));
    std::string keys, value;
    for (auto key : {"a", "b", "c"}) keys += db->Get({}, key, &value).ok() ? key : "-";
    std::cout << name << ": " << opened.ToString() << "; afterwards " << keys << std::endl;
    return (opened.ok() ? "opened " : "refused ") + keys;
}

int main() {
    std::cout << "RocksDB " << GetRocksVersionAsString() << std::endl;
    bool same = survivors("point-in-time", WALRecoveryMode::kPointInTimeRecovery) == "opened a--";
    same &= survivors("absolute", WALRecoveryMode::kAbsoluteConsistency) == "refused abc";
    if (!same) std::cout << "CHANGED" << std::endl;
    return !same;
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"
./show
