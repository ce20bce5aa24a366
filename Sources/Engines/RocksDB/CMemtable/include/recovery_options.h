#ifndef FLOTILLA_RECOVERY_OPTIONS_H
#define FLOTILLA_RECOVERY_OPTIONS_H

#ifdef __cplusplus
extern "C" {
#endif

struct rocksdb_options_t;

/// Records the synced size of each closed WAL file in the MANIFEST. Opening fails if such a file is missing or shorter.
void flotilla_track_wal_files(struct rocksdb_options_t *options);

/// Keeps RocksDB from creating or rotating its `LOG` file, which it does even in read-only mode.
void flotilla_discard_info_log(struct rocksdb_options_t *options);

#ifdef __cplusplus
}
#endif

#endif
