// RocksDB's write-ahead log, written over zeros that are on the disk already (decision 0049).
//
// The form of the file is RocksDB's (its wiki, "Write Ahead Log File Format"): blocks of 32 KiB with records, each behind a header
// of checksum (4 bytes), length (2) and type (1). A header of zeros is room that was never used.
#pragma once

#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <vector>

namespace flotilla {

// A sync of a file that has grown writes its size and its blocks' places too, which costs as much again as a few KiB of it.
class PaddedLog final : public rocksdb::FSWritableFileOwnerWrapper {
  public:
    PaddedLog(std::unique_ptr<rocksdb::FSWritableFile> file, const std::string &path)
        : FSWritableFileOwnerWrapper(std::move(file)), descriptor(open(path.c_str(), O_WRONLY | O_CLOEXEC)) {}

    ~PaddedLog() override { release(); }

    rocksdb::IOStatus Append(
        const rocksdb::Slice &data, const rocksdb::IOOptions &options, rocksdb::IODebugContext *context) override {
        auto status = target()->Append(data, options, context);
        if (status.ok()) pad(end += data.size());
        return status;
    }

    rocksdb::IOStatus Append(
        const rocksdb::Slice &data, const rocksdb::IOOptions &options, const rocksdb::DataVerificationInfo &,
        rocksdb::IODebugContext *context) override {
        return Append(data, options, context);
    }

    // RocksDB would reserve a whole write buffer's size on disk.
    void SetPreallocationBlockSize(size_t bytes) override {
        target()->SetPreallocationBlockSize(std::min<size_t>(bytes, 16 << 20));
    }

    // May run beside `Append`.
    rocksdb::IOStatus Sync(const rocksdb::IOOptions &options, rocksdb::IODebugContext *context) override {
        uint64_t reached = end;
        usualBytes = (3 * usualBytes + reached - std::min(reached, synced.exchange(reached))) / 4;
        return target()->Sync(options, context);
    }

    rocksdb::IOStatus Close(const rocksdb::IOOptions &options, rocksdb::IODebugContext *context) override {
        release();
        return target()->Close(options, context);
    }

  private:
    static constexpr size_t paddingBytes = 256 << 10;
    // Where a sync takes more along, to write each byte twice costs what it saves.
    static constexpr uint64_t syncedBytesMax = 32 << 10;

    int descriptor;
    std::atomic<uint64_t> end{0}, synced{0};
    // Between two syncs. A log that is synced a few times only is not padded.
    std::atomic<uint64_t> usualBytes{16 * syncedBytesMax};
    uint64_t padded = 0;

    // Without room for the zeros the log grows as it would.
    void pad(uint64_t from) {
        if (descriptor < 0 || from < padded || std::max<uint64_t>(usualBytes, from - synced) > syncedBytesMax) return;
        static const std::vector<char> *zeros = new std::vector<char>(paddingBytes);
        padded = from + paddingBytes;
        [[maybe_unused]] auto written = pwrite(descriptor, zeros->data(), paddingBytes, off_t(from));
    }

    // Zeros that stay are not read as records.
    void release() {
        if (descriptor < 0) return;
        if (padded > end) [[maybe_unused]] int failed = ftruncate(descriptor, off_t(end));
        close(descriptor);
        descriptor = -1;
    }
};

// Shows a hole in a log as damage. A power cut may keep any of the pages that were not synced, and RocksDB would step over the zeros
// between them and go on with the next block: a later batch without an earlier one.
class GaplessLog final : public rocksdb::FSSequentialFileOwnerWrapper {
  public:
    GaplessLog(std::unique_ptr<rocksdb::FSSequentialFile> file, uint64_t hole)
        : FSSequentialFileOwnerWrapper(std::move(file)), hole(hole) {}

    // The place of the first header of zeros, if anything but zeros comes behind it. Reads the file to its end.
    static rocksdb::IOStatus findHole(rocksdb::FSSequentialFile &file, std::optional<uint64_t> &hole) {
        std::vector<char> scratch(blockBytes);
        std::optional<uint64_t> unused;
        for (uint64_t start = 0;; start += blockBytes) {
            rocksdb::Slice block;
            auto status = file.Read(blockBytes, rocksdb::IOOptions(), &block, scratch.data(), nullptr);
            if (!status.ok() || block.empty()) return status;
            auto bytes = reinterpret_cast<const uint8_t *>(block.data());
            size_t at = 0;
            while (!unused && at + headerBytes <= block.size()) {
                size_t length = bytes[at + 4] | size_t(bytes[at + 5]) << 8;
                if (length == 0 && bytes[at + 6] == 0) {
                    unused = start + at;
                } else {
                    at += headerBytes + length;
                }
            }
            if (unused && std::any_of(bytes + at, bytes + block.size(), [](uint8_t byte) { return byte != 0; })) {
                hole = unused;
                return status;
            }
        }
    }

    rocksdb::IOStatus Read(
        size_t count, const rocksdb::IOOptions &options, rocksdb::Slice *result, char *scratch,
        rocksdb::IODebugContext *context) override {
        auto status = target()->Read(count, options, result, scratch, context);
        if (!status.ok()) return status;
        // An empty record with a checksum that is not its own.
        static constexpr char damaged[headerBytes] = {0, 0, 0, 0, 0, 0, 1};
        for (uint64_t at = std::max(hole, place); at < std::min(hole + headerBytes, place + result->size()); at++) {
            scratch[at - place] = damaged[at - hole];
        }
        place += result->size();
        return status;
    }

    rocksdb::IOStatus Skip(uint64_t count) override {
        place += count;
        return target()->Skip(count);
    }

  private:
    static constexpr size_t blockBytes = 32 << 10;
    static constexpr size_t headerBytes = 7;

    const uint64_t hole;
    uint64_t place = 0;
};

}  // namespace flotilla
