#!/bin/sh
# RocksDB 11.8.1: an SstFileWriter ignores `bytes_per_sync` and `writable_file_max_buffer_size` of its Options.
#
# One would expect: the writer takes table format and compression from its Options, so it writes and syncs its file
# in the same pieces as a flush with these Options does.
#
# What happens: the writer takes both settings from its other argument, the EnvOptions. With default EnvOptions it
# writes pieces of about 1 MiB, and never calls sync_file_range. No error says that the Options have no effect.
#
# Why it matters: a sync of the write-ahead log waits behind a table's large writes (decision 60). The Rust crate
# rocksdb 0.25 always passes default EnvOptions, so a transfer can't write its tables in small pieces as a flush does.
#
# Needs Linux, g++, strace and micromamba; CONDA=conda or CONDA=mamba takes one of these instead. Exits with 1 if the
# behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
"${CONDA:-micromamba}" create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge rocksdb=11.8.1 >install.log 2>&1 || { cat install.log; exit 1; }

cat > show.cpp <<'CPP'
#include <iostream>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/version.h>

using namespace rocksdb;

int main(int, char** arguments) {
    Options options;
    options.compression = kNoCompression;
    options.bytes_per_sync = options.writable_file_max_buffer_size = 128 * 1024;
    const std::string way = arguments[1];
    SstFileWriter writer(way == "default" ? EnvOptions() : EnvOptions(options), options);
    Status status = writer.Open(way + ".sst");
    for (int key = 10000; key < 26000 && status.ok(); key++) {
        status = writer.Put(std::to_string(key), std::string(1000, 'x'));
    }
    if (status.ok()) status = writer.Finish();
    std::cout << "RocksDB " << GetRocksVersionAsString() << ", 16 MB in pieces of 128 KiB, " << way
              << " EnvOptions: " << status.ToString() << std::endl;
    return !status.ok();
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"

# RocksDB probes sync_file_range once with no flags, which syncs nothing.
syncs() { grep -c SYNC_FILE_RANGE_WRITE "$1.trace" || true; }
largest() { awk '/^write/ && $NF > most { most = $NF } END { print most }' "$1.trace"; }
for way in default derived; do
    strace -o $way.trace -e trace=write,sync_file_range ./show $way
    echo "  range syncs: $(syncs $way), largest write: $(largest $way) bytes"
done
if [ "$(syncs default)" -eq 0 ] && [ "$(largest default)" -gt 1000000 ] &&
    [ "$(syncs derived)" -gt 50 ] && [ "$(largest derived)" -le 131072 ]; then
    echo "as described"
else
    echo "RocksDB behaves differently now"
    exit 1
fi
