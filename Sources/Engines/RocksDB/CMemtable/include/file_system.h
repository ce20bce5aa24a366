#ifndef FLOTILLA_FILE_SYSTEM_H
#define FLOTILLA_FILE_SYSTEM_H

#include <stdbool.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_options_t;

/// False: the file is still there. RocksDB then tries itself, and has the error.
typedef bool (*flotilla_file_remover)(const char *path);

/// Has RocksDB write no file of options, and remove its files by a function, which must be the same in every call (decision 0047).
/// Its log is written over zeros (decision 0049).
/// With another version of RocksDB than the one that this was tested with, nothing is changed.
void flotilla_use_file_system(struct rocksdb_options_t *options, flotilla_file_remover remove);

#ifdef __cplusplus
}
#endif

#endif
