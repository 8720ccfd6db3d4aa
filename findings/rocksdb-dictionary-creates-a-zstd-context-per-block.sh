#!/bin/sh
# RocksDB 11.8.1: with a zstd dictionary, a table's builder creates and frees a zstd context for every data block.
#
# One would expect: the builder keeps one compression context for its table, as it does without a dictionary.
#
# What happens: once the builder has sampled its dictionary, it makes a new compressor, but no working area for it. Each
# block then gets a context of its own. The table is right, and no statistic shows the cost.
#
# Why it matters: the last level has a dictionary (decision 99). Each new context asks the CPU for its features, which
# traps on a virtual machine: there, `ZSTD_createCCtx_advanced` was 13 % of the profile of a compaction.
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
#include <dlfcn.h>
#include <iostream>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/version.h>

using namespace rocksdb;

static long contexts = 0, blocks = 0;

// The program exports this function, so RocksDB calls it in place of zstd's.
extern "C" void* ZSTD_createCCtx() {
    contexts++;
    return reinterpret_cast<void* (*)()>(dlsym(RTLD_NEXT, "ZSTD_createCCtx"))();
}

// The contexts that one table takes for each of its data blocks; negative after an error.
static double contexts_per_block(unsigned dictionary_bytes) {
    Options options;
    options.compression = kZSTD;
    options.compression_opts.max_dict_bytes = dictionary_bytes;
    const std::string file = std::to_string(dictionary_bytes) + ".sst";
    contexts = 0;
    SstFileWriter writer(EnvOptions(), options);
    Status status = writer.Open(file);
    for (int key = 10000; key < 30000 && status.ok(); key++) {
        status = writer.Put(std::to_string(key), "order " + std::to_string(key * 7919) + std::string(200, 'x'));
    }
    if (status.ok()) status = writer.Finish();
    SstFileReader reader(options);
    if (status.ok()) status = reader.Open(file);
    if (!status.ok()) return std::cout << status.ToString() << std::endl, -1;
    // Both tables have the same blocks, but only the one without a dictionary counts them in its properties.
    if (dictionary_bytes == 0) blocks = reader.GetTableProperties()->num_data_blocks;
    if (blocks == 0) return -1;
    std::cout << "  a dictionary of " << dictionary_bytes << " bytes: " << contexts << " contexts for " << blocks
              << " blocks" << std::endl;
    return double(contexts) / blocks;
}

int main() {
    std::cout << "RocksDB " << GetRocksVersionAsString() << std::endl;
    const double without = contexts_per_block(0), with = contexts_per_block(16384);
    const bool is_same = without > 0 && without < 0.01 && with >= 1;
    std::cout << (is_same ? "as described" : "RocksDB behaves differently now") << std::endl;
    return !is_same;
}
CPP
g++ -std=c++20 -rdynamic -I packages/include show.cpp -o show -L packages/lib -lrocksdb -ldl -Wl,-rpath,"$folder/packages/lib"
./show
