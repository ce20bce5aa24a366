// Assumes that the C API's handles begin with a pointer to the C++ object.
#pragma once

#include <rocksdb/db.h>

struct rocksdb_column_family_handle_t;
struct rocksdb_t;

namespace flotilla {

inline rocksdb::DB *unwrap(rocksdb_t *database) { return *reinterpret_cast<rocksdb::DB **>(database); }

inline rocksdb::ColumnFamilyHandle *unwrap(rocksdb_column_family_handle_t *family) {
    return *reinterpret_cast<rocksdb::ColumnFamilyHandle **>(family);
}

}  // namespace flotilla
