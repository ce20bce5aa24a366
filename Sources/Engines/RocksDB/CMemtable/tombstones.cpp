#include "memtable.h"

#if __has_include(<rocksdb/perf_context.h>)
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>

uint64_t flotilla_rocksdb_skipped_tombstones(void) {
    if (rocksdb::GetPerfLevel() < rocksdb::kEnableCount) rocksdb::SetPerfLevel(rocksdb::kEnableCount);
    return rocksdb::get_perf_context()->internal_delete_skipped_count;
}
#endif
