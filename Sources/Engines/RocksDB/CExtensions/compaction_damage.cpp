// Assumes that the C interface's options struct begins with `rocksdb::Options`.
#include "recovery_options.h"

#if __has_include(<rocksdb/listener.h>)
#include <rocksdb/listener.h>
#include <rocksdb/options.h>

#include <deque>
#include <mutex>

namespace {

class DamageListener final : public rocksdb::EventListener {
  public:
    const char *Name() const override { return "FlotillaDamageListener"; }

    void OnCompactionCompleted(rocksdb::DB *, const rocksdb::CompactionJobInfo &job) override {
        if (!job.status.IsCorruption()) return;
        std::lock_guard<std::mutex> lock(mutex);
        for (const auto &record : records) {
            if (record.first == job.cf_id) return;
        }
        records.emplace_back(job.cf_id, job.status.ToString());
    }

    // A failed compaction keeps its input files and discards its output, so it has changed nothing.
    void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status *error) override {
        if (reason == rocksdb::BackgroundErrorReason::kCompaction && error->IsCorruption()) {
            *error = rocksdb::Status::OK();
        }
    }

    const char *record(size_t index, uint32_t *family) {
        std::lock_guard<std::mutex> lock(mutex);
        if (index >= records.size()) return nullptr;
        *family = records[index].first;
        return records[index].second.c_str();
    }

  private:
    std::mutex mutex;
    // Appending to a deque does not move its elements.
    std::deque<std::pair<uint32_t, std::string>> records;
};

}  // namespace

void flotilla_record_compaction_damage(rocksdb_options_t *options) {
    reinterpret_cast<rocksdb::Options *>(options)->listeners = {std::make_shared<DamageListener>()};
}

const char *flotilla_compaction_damage(rocksdb_options_t *options, size_t index, uint32_t *family) {
    auto &listener = *reinterpret_cast<rocksdb::Options *>(options)->listeners.front();
    return static_cast<DamageListener &>(listener).record(index, family);
}
#endif
