#include "memtable.h"

#if __has_include(<rocksdb/version.h>)
#include <rocksdb/version.h>

const char *flotilla_rocksdb_version(void) {
    static const std::string version = rocksdb::GetRocksVersionAsString(true);
    return version.c_str();
}
#endif
