#ifndef FLOTILLA_MEMTABLE_H
#define FLOTILLA_MEMTABLE_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_flushoptions_t;
struct rocksdb_options_t;

/// Replaces RocksDB's skip list with a B+ tree, up to RocksDB 11.8. The options must order keys by their bytes.
void flotilla_use_tree_memtable(struct rocksdb_options_t *options);

/// Makes a flush request return at once. With the C API's `wait = 0` it can still wait for a compaction.
void flotilla_flush_without_waiting(struct rocksdb_flushoptions_t *options);

/// The version of the loaded RocksDB library, such as "7.8.3". RocksDB's C API does not expose it.
const char *flotilla_rocksdb_version(void);

/// The number of tombstones that iterators have skipped on this thread. The C API would allocate for each query.
uint64_t flotilla_rocksdb_skipped_tombstones(void);

/// The blocks that this thread has read from table files, because the block cache lacked them.
uint64_t flotilla_rocksdb_blocks_read(void);

#ifdef __cplusplus
}
#endif

#endif
