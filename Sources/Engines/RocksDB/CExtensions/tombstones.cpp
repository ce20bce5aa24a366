#include "memtable.h"

#if __has_include(<rocksdb/perf_context.h>)
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>

// This runs twice for each row, and the library's own thread-local variables are slow to reach.
static const rocksdb::PerfContext &counters() {
    static thread_local const rocksdb::PerfContext *context = nullptr;
    if (context == nullptr) {
        if (rocksdb::GetPerfLevel() < rocksdb::kEnableCount) rocksdb::SetPerfLevel(rocksdb::kEnableCount);
        context = rocksdb::get_perf_context();
    }
    return *context;
}

uint64_t flotilla_rocksdb_skipped_tombstones(void) { return counters().internal_delete_skipped_count; }

uint64_t flotilla_rocksdb_blocks_read(void) { return counters().block_read_count; }
#endif
