// Debian builds RocksDB for any x86-64, and so it computes the CRC-32C of its log from tables: a fifth of a write. The library
// finds this function by its name, and a program's own comes first. Where it doesn't, its own gives the same sums.
#if __has_include(<rocksdb/version.h>)
#include <rocksdb/version.h>
#endif

#if ROCKSDB_MAJOR == 7 && ROCKSDB_MINOR == 8

#include <cstddef>
#include <cstdint>

#include "checksum.h"

namespace rocksdb::crc32c {

// Weak: a RocksDB that is linked into the program keeps its own.
[[gnu::weak, gnu::visibility("default")]] uint32_t Extend(uint32_t crc, const char *bytes, size_t count) {
    return flotilla_crc32c(crc, bytes, count);
}

}  // namespace rocksdb::crc32c

#endif
