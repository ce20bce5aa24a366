// Changes to column families that skip the OPTIONS file. RocksDB would write, sync and parse the options of all families each time.
// The database must use `flotilla_use_file_system`.
#ifndef FLOTILLA_FAMILIES_H
#define FLOTILLA_FAMILIES_H

#include <stdbool.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_column_family_handle_t;
struct rocksdb_options_t;
struct rocksdb_t;

/// The result works with RocksDB's C functions, but only `flotilla_destroy_family` may free it.
struct rocksdb_column_family_handle_t *flotilla_create_family(
    struct rocksdb_t *database, struct rocksdb_options_t *options, const char *name, char **error);

void flotilla_destroy_family(struct rocksdb_column_family_handle_t *family);

void flotilla_drop_family(struct rocksdb_t *database, struct rocksdb_column_family_handle_t *family, char **error);

void flotilla_set_background_compactions(struct rocksdb_t *database, struct rocksdb_column_family_handle_t *family, bool enabled);

#ifdef __cplusplus
}
#endif

#endif
