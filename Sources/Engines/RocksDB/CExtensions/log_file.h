// Wrappers for RocksDB's WAL files. Earlier releases wrote them over zeros, which a power failure can leave between records.
//
// The form of the file is RocksDB's (its wiki, "Write Ahead Log File Format"): blocks of 32 KiB with records, each behind a header
// of checksum (4 bytes), length (2) and type (1). A header of zeros is room that was never used.
#pragma once

#include <rocksdb/file_system.h>

#include <algorithm>
#include <optional>
#include <vector>

namespace flotilla {

// RocksDB would reserve a whole write buffer's size on disk for each WAL file.
class BoundedPreallocation final : public rocksdb::FSWritableFileOwnerWrapper {
  public:
    using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

    void SetPreallocationBlockSize(size_t bytes) override {
        target()->SetPreallocationBlockSize(std::min<size_t>(bytes, 4 << 20));
    }
};

// Shows a hole in a log as damage. A power cut may keep any of the pages that were not synced, and RocksDB would step over the zeros
// between them and go on with the next block: a later batch without an earlier one.
class GaplessLog final : public rocksdb::FSSequentialFileOwnerWrapper {
  public:
    GaplessLog(std::unique_ptr<rocksdb::FSSequentialFile> file, uint64_t hole)
        : FSSequentialFileOwnerWrapper(std::move(file)), hole(hole) {}

    // The offset of the first header that has an unexpected type, or that is zero and is followed by data.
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
                // RocksDB 11 loops forever if damage turns the type into that of a recycled WAL file.
                if (bytes[at + 6] > recordTypeMax) {
                    hole = start + at;
                    return status;
                }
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
        // Replay stops at the hole, so RocksDB need not parse any damage after it.
        count = std::min<uint64_t>(count, hole + headerBytes - std::min(place, hole + headerBytes));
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
    static constexpr uint8_t recordTypeMax = 4;

    const uint64_t hole;
    uint64_t place = 0;
};

}  // namespace flotilla
