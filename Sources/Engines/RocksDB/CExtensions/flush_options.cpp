// Assumes that the C API's flush options begin with `rocksdb::FlushOptions`.
#include "memtable.h"

#if __has_include(<rocksdb/options.h>)
#include <rocksdb/options.h>

void flotilla_flush_without_waiting(rocksdb_flushoptions_t *options) {
    auto *flush = reinterpret_cast<rocksdb::FlushOptions *>(options);
    flush->wait = false;
    flush->allow_write_stall = true;
}
#endif
