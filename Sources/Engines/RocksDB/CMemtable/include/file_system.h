#ifndef FLOTILLA_FILE_SYSTEM_H
#define FLOTILLA_FILE_SYSTEM_H

#include <stdbool.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_options_t;

/// False: the file is still there. RocksDB then tries itself, and has the error.
typedef bool (*flotilla_file_remover)(const char *path);

/// Makes RocksDB prevent and report WAL holes, and delete files through `remove`, which must be the same in every call.
void flotilla_use_file_system(struct rocksdb_options_t *options, flotilla_file_remover remove);

/// Whether this RocksDB version gets the tree memtable and writes no OPTIONS file.
bool flotilla_rocksdb_is_tuned(void);

#ifdef __cplusplus
}
#endif

#endif
