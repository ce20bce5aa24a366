// Options that RocksDB's C interface lacks. Assumes that its options struct begins with `rocksdb::Options`.
#include "recovery_options.h"

#if __has_include(<rocksdb/options.h>)
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/wal_filter.h>

#include <algorithm>

namespace {

class NullLogger final : public rocksdb::Logger {
  public:
    using Logger::Logv;
    void Logv(const char *, va_list) override {}
};

// RocksDB replays the WAL on the thread that opens the database.
thread_local flotilla_replay_starts starts = {};

class ReplayObserver final : public rocksdb::WalFilter {
  public:
    const char *Name() const override { return "FlotillaReplayObserver"; }

    void ColumnFamilyLogNumberMap(
        const std::map<uint32_t, uint64_t> &numbers, const std::map<std::string, uint32_t> &) override {
        starts = {numbers.empty() ? 0 : UINT64_MAX, 0};
        for (const auto &entry : numbers) {
            starts = {std::min(starts.lowest, entry.second), std::max(starts.highest, entry.second)};
        }
    }
};

}  // namespace

void flotilla_observe_wal_replay(rocksdb_options_t *options) {
    // Never destroyed, because the options do not own it.
    static auto *observer = new ReplayObserver;
    reinterpret_cast<rocksdb::Options *>(options)->wal_filter = observer;
    starts = {};
}

flotilla_replay_starts flotilla_last_replay_starts(void) { return starts; }

void flotilla_track_wal_files(rocksdb_options_t *options) {
    reinterpret_cast<rocksdb::Options *>(options)->track_and_verify_wals_in_manifest = true;
}

void flotilla_discard_info_log(rocksdb_options_t *options) {
    reinterpret_cast<rocksdb::Options *>(options)->info_log = std::make_shared<NullLogger>();
}
#endif
