#ifndef FLOTILLA_RECOVERY_OPTIONS_H
#define FLOTILLA_RECOVERY_OPTIONS_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_options_t;

/// Records the synced size of each closed WAL file in the MANIFEST. Opening fails if such a file is missing or shorter.
void flotilla_track_wal_files(struct rocksdb_options_t *options);

/// Each column family replays the WAL from some file number on. These are the extremes, or 0 without WAL files.
typedef struct {
    uint64_t lowest, highest;
} flotilla_replay_starts;

/// Enables and resets `flotilla_last_replay_starts`.
void flotilla_observe_wal_replay(struct rocksdb_options_t *options);

/// Describes the database that this thread opened last.
flotilla_replay_starts flotilla_last_replay_starts(void);

/// Keeps RocksDB from creating or rotating its `LOG` file, which it does even in read-only mode.
void flotilla_discard_info_log(struct rocksdb_options_t *options);

/// Keeps the database writable when a compaction finds corruption, and records the column family instead.
void flotilla_record_compaction_damage(struct rocksdb_options_t *options);

/// Returns the error of the record at `index` and sets its column family's ID, or returns NULL after the last record.
/// A family has at most one record. The text lives as long as the options, which must have recording enabled.
const char *flotilla_compaction_damage(struct rocksdb_options_t *options, size_t index, uint32_t *family);

#ifdef __cplusplus
}
#endif

#endif
