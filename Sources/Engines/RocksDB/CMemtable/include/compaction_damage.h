#ifndef FLOTILLA_COMPACTION_DAMAGE_H
#define FLOTILLA_COMPACTION_DAMAGE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_options_t;

/// Keeps the database writable when a compaction finds corruption, and records the column family instead.
void flotilla_record_compaction_damage(struct rocksdb_options_t *options);

/// Returns the error of the record at `index` and sets its column family's ID, or returns NULL after the last record.
/// A family has at most one record. The text lives as long as the options, which must have recording enabled.
const char *flotilla_compaction_damage(struct rocksdb_options_t *options, size_t index, uint32_t *family);

#ifdef __cplusplus
}
#endif

#endif
