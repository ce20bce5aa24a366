// Options that RocksDB's C interface lacks. Assumes that its options struct begins with `rocksdb::Options`.
#include "recovery_options.h"

#if __has_include(<rocksdb/options.h>)
#include <rocksdb/env.h>
#include <rocksdb/options.h>

namespace {

class NullLogger final : public rocksdb::Logger {
  public:
    using Logger::Logv;
    void Logv(const char *, va_list) override {}
};

}  // namespace

void flotilla_track_wal_files(rocksdb_options_t *options) {
    reinterpret_cast<rocksdb::Options *>(options)->track_and_verify_wals_in_manifest = true;
}

void flotilla_discard_info_log(rocksdb_options_t *options) {
    reinterpret_cast<rocksdb::Options *>(options)->info_log = std::make_shared<NullLogger>();
}
#endif
