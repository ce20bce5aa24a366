#ifndef FLOTILLA_FILE_SYSTEM_H
#define FLOTILLA_FILE_SYSTEM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_column_family_handle_t;
struct rocksdb_options_t;
struct rocksdb_t;

/// False: the file is still there. RocksDB then tries itself, and has the error.
typedef bool (*flotilla_file_remover)(const char *path);

/// Makes RocksDB prevent and report WAL holes, and delete files through `remove`, which must be the same in every call.
void flotilla_use_file_system(struct rocksdb_options_t *options, flotilla_file_remover remove);

/// Whether a compaction of `family` may create a table. All running compactions may still write `bytes` together.
typedef bool (*flotilla_compaction_admission)(void *context, uint32_t family, uint64_t bytes);

/// Fails the compactions that `admit` refuses; the database stays writable. Call it after `flotilla_record_compaction_damage`.
void flotilla_limit_compactions(struct rocksdb_options_t *options, flotilla_compaction_admission admit, void *context);

/// The size of all unflushed memtables.
uint64_t flotilla_memtable_bytes(struct rocksdb_t *database);

typedef struct {
    const char *bytes;
    size_t count;
} flotilla_key;

typedef struct {
    uint64_t number, bytes;
    int level;
    bool has_tombstones, is_being_compacted;
    flotilla_key first, last;
} flotilla_table;

/// The keys are valid only during `visit`.
void flotilla_list_tables(
    struct rocksdb_t *database, struct rocksdb_column_family_handle_t *family, void *context, void (*visit)(void *, flotilla_table));

/// Unlike RocksDB's C function, it reports errors. An empty key is no bound.
void flotilla_compact_range(
    struct rocksdb_t *database, struct rocksdb_column_family_handle_t *family, flotilla_key first, flotilla_key last,
    bool rewrites_last_level, char **error);

typedef struct {
    int level;
    uint64_t table_bytes;
    void *context;
    /// Called before each output table, instead of the admission function.
    bool (*may_continue)(void *context, uint64_t written_bytes);
} flotilla_compaction_step;

/// Compacts those tables that still exist, and all that they overlap down to `step.level`, on the calling thread. The output is cut
/// at the table boundaries of the next level that has tables.
void flotilla_compact_tables(
    struct rocksdb_t *database, struct rocksdb_column_family_handle_t *family, const uint64_t *numbers, size_t count,
    flotilla_compaction_step step, char **error);

struct flotilla_table_sink;

/// Takes the next bytes of a table. Returning false fails the write.
typedef bool (*flotilla_table_append)(void *context, const void *bytes, size_t count);

/// Makes an SST file writer with these options pass its output to `append` instead of a file. The result must outlive the writer.
struct flotilla_table_sink *flotilla_table_sink_create(struct rocksdb_options_t *options, flotilla_table_append append, void *context);

void flotilla_table_sink_destroy(struct flotilla_table_sink *sink);

#ifdef __cplusplus
}
#endif

#endif
