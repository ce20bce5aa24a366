// Assumes that the C interface's options begin with `rocksdb::Options`.
#include "file_system.h"

#if __has_include(<rocksdb/db.h>)
#include <rocksdb/db.h>
#include <rocksdb/listener.h>
#include <rocksdb/sst_partitioner.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <mutex>

#include "handles.h"
#include "refused_files.h"

using flotilla::unwrap;

namespace {

void report(const rocksdb::Status &status, char **error) {
    if (!status.ok() && !status.IsColumnFamilyDropped()) *error = strdup(status.ToString().c_str());
}

struct RunningStep {
    const flotilla_compaction_step &request;
    std::vector<std::string> boundaries;
    uint64_t writtenBytes;
};

// `CompactFiles` runs on the calling thread.
thread_local RunningStep *step = nullptr;

class Partitioner final : public rocksdb::SstPartitioner {
  public:
    const char *Name() const override { return "FlotillaPartitioner"; }
    bool CanDoTrivialMove(const rocksdb::Slice &, const rocksdb::Slice &) override { return true; }

    rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest &request) override {
        auto result = rocksdb::kNotRequired;
        for (; next < step->boundaries.size() && request.current_user_key->compare(step->boundaries[next]) > 0; next++) {
            if (request.prev_user_key->compare(step->boundaries[next]) <= 0) result = rocksdb::kRequired;
        }
        return result;
    }

  private:
    size_t next = 0;
};

class PartitionerFactory final : public rocksdb::SstPartitionerFactory {
  public:
    const char *Name() const override { return "FlotillaPartitionerFactory"; }

    std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(const rocksdb::SstPartitioner::Context &) const override {
        return step ? std::make_unique<Partitioner>() : nullptr;
    }
};

class SpaceListener final : public rocksdb::EventListener {
  public:
    SpaceListener(flotilla_compaction_admission admit, void *context) : admit(admit), context(context) {}

    const char *Name() const override { return "FlotillaSpaceListener"; }

    void OnCompactionBegin(rocksdb::DB *database, const rocksdb::CompactionJobInfo &info) override {
        Job job = {info.cf_id, 0};
        for (const auto &path : info.input_files) {
            uint64_t bytes = 0;
            if (database->GetEnv()->GetFileSize(path, &bytes).ok()) job.remainingBytes += bytes;
        }
        std::lock_guard<std::mutex> lock(mutex);
        jobs[info.job_id] = job;
    }

    void OnCompactionCompleted(rocksdb::DB *, const rocksdb::CompactionJobInfo &info) override {
        std::lock_guard<std::mutex> lock(mutex);
        jobs.erase(info.job_id);
    }

    void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo &info) override {
        if (info.reason != rocksdb::TableFileCreationReason::kCompaction) return;
        flotilla::refusesNextTable =
            !(step ? step->request.may_continue(step->request.context, step->writtenBytes) : admits(info.job_id));
    }

    void OnTableFileCreated(const rocksdb::TableFileCreationInfo &info) override {
        if (step) step->writtenBytes += info.file_size;
        std::lock_guard<std::mutex> lock(mutex);
        auto job = jobs.find(info.job_id);
        if (job != jobs.end()) job->second.remainingBytes -= std::min(job->second.remainingBytes, info.file_size);
    }

    // A refused compaction keeps its input and discards its output.
    void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status *error) override {
        if (error->ToString().find(flotilla::tableRefusal) != std::string::npos) *error = rocksdb::Status::OK();
    }

  private:
    struct Job {
        uint32_t family;
        uint64_t remainingBytes;
    };

    bool admits(int id) {
        std::lock_guard<std::mutex> lock(mutex);
        uint64_t bytes = 0;
        for (const auto &job : jobs) bytes += job.second.remainingBytes;
        auto job = jobs.find(id);
        return job == jobs.end() || admit(context, job->second.family, bytes);
    }

    const flotilla_compaction_admission admit;
    void *const context;
    std::mutex mutex;
    std::map<int, Job> jobs;
};

}  // namespace

void flotilla_limit_compactions(rocksdb_options_t *wrapped, flotilla_compaction_admission admit, void *context) {
    auto &options = *reinterpret_cast<rocksdb::Options *>(wrapped);
    options.listeners.push_back(std::make_shared<SpaceListener>(admit, context));
    options.sst_partitioner_factory = std::make_shared<PartitionerFactory>();
}

uint64_t flotilla_memtable_bytes(rocksdb_t *database) {
    uint64_t bytes = 0;
    unwrap(database)->GetAggregatedIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &bytes);
    return bytes;
}

void flotilla_list_tables(
    rocksdb_t *database, rocksdb_column_family_handle_t *family, void *context, void (*visit)(void *, flotilla_table)) {
    rocksdb::ColumnFamilyMetaData metadata;
    unwrap(database)->GetColumnFamilyMetaData(unwrap(family), &metadata);
    for (const auto &level : metadata.levels) {
        for (const auto &file : level.files) {
            flotilla_key first = {file.smallestkey.data(), file.smallestkey.size()};
            flotilla_key last = {file.largestkey.data(), file.largestkey.size()};
            visit(context, {file.file_number, file.size, level.level, file.num_deletions > 0, file.being_compacted, first, last});
        }
    }
}

void flotilla_compact_range(
    rocksdb_t *database, rocksdb_column_family_handle_t *family, flotilla_key first, flotilla_key last, bool rewrites_last_level,
    char **error) {
    rocksdb::CompactRangeOptions options;
    options.exclusive_manual_compaction = false;
    // Otherwise it waits for background compactions, which may be refused.
    options.allow_write_stall = true;
    if (rewrites_last_level) options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
    rocksdb::Slice begin(first.bytes, first.count), end(last.bytes, last.count);
    report(
        unwrap(database)->CompactRange(options, unwrap(family), first.count ? &begin : nullptr, last.count ? &end : nullptr), error);
}

void flotilla_compact_tables(
    rocksdb_t *database, rocksdb_column_family_handle_t *family, const uint64_t *numbers, size_t count,
    flotilla_compaction_step request, char **error) {
    rocksdb::ColumnFamilyMetaData metadata;
    unwrap(database)->GetColumnFamilyMetaData(unwrap(family), &metadata);
    RunningStep running = {request, {}, 0};
    std::vector<std::string> names;
    for (const auto &level : metadata.levels) {
        bool hasBoundaries = level.level > request.level && running.boundaries.empty();
        for (const auto &file : level.files) {
            if (std::find(numbers, numbers + count, file.file_number) != numbers + count) names.push_back(file.name);
            if (hasBoundaries) running.boundaries.push_back(file.largestkey);
        }
    }
    if (names.empty()) return;
    rocksdb::CompactionOptions options;
    // Selects the family's compression.
    options.compression = rocksdb::kDisableCompressionOption;
    options.output_file_size_limit = request.table_bytes;
    options.max_subcompactions = 1;
    step = &running;
    rocksdb::CompactionJobInfo job{};
    job.cf_id = unwrap(family)->GetID();
    job.status = unwrap(database)->CompactFiles(options, unwrap(family), names, request.level);
    step = nullptr;
    // `CompactFiles` does not notify the listener that records damage.
    unwrap(database)->GetDBOptions().listeners.front()->OnCompactionCompleted(unwrap(database), job);
    report(job.status, error);
}
#endif
