#!/bin/sh
# RocksDB 11.8.1 from conda-forge, on x86-64: CRC-32C is computed in software, even if the CPU has an instruction for it.
#
# One would expect: the library chooses the fast implementation at run time, as the C library and zlib-ng do.
#
# What happens: RocksDB chooses when it is compiled, and the package is compiled for CPUs without SSE4.2. Only a line
# in the database's LOG says so.
#
# Why it matters: the write-ahead log and blob files are checked by CRC-32C. With this library it took a quarter of the
# nodes' CPU for puts of 32 kB, so large values must be measured with the library that `make release` compiles.
#
# Needs Linux, g++ and micromamba; CONDA=conda or CONDA=mamba takes one of these instead. Exits with 1 if the
# behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
"${CONDA:-micromamba}" create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge rocksdb=11.8.1 >install.log 2>&1 || { cat install.log; exit 1; }
grep -q sse4_2 /proc/cpuinfo || { echo "this CPU has no SSE4.2"; exit 1; }

cat > show.cpp <<'CPP'
#include <rocksdb/db.h>

int main() {
    rocksdb::Options options;
    options.create_if_missing = true;
    std::unique_ptr<rocksdb::DB> db;
    return !rocksdb::DB::Open(options, "db", &db).ok();
}
CPP
g++ -std=c++20 -I packages/include show.cpp -o show -L packages/lib -lrocksdb -Wl,-rpath,"$folder/packages/lib"
./show
grep -o "RocksDB version.*\|Fast CRC32.*" db/LOG
grep -q "Fast CRC32 supported: Not supported" db/LOG && echo "as described" || { echo "the package differs now"; exit 1; }
