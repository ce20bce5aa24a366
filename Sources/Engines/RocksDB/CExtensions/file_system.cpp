// Wraps RocksDB's file system, to prevent and detect holes in the WAL and to refuse files.
#include "file_system.h"

#if __has_include(<rocksdb/version.h>)
#include <rocksdb/version.h>

#include <rocksdb/file_system.h>
#include <rocksdb/options.h>

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "log_file.h"
#include "refused_files.h"

// From 10.2 on, opening a database fails unless RocksDB can write its OPTIONS file.
#define OPENS_WITHOUT_OPTIONS_FILE (ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 1002)

namespace {

bool isLog(const std::string &path) { return path.size() > 4 && path.compare(path.size() - 4, 4, ".log") == 0; }

class QuietFileSystem final : public rocksdb::FileSystemWrapper {
  public:
    explicit QuietFileSystem(flotilla_file_remover remove) : FileSystemWrapper(Default()), remove(remove) {}

    const char *Name() const override { return "FlotillaFiles"; }

    rocksdb::IOStatus NewWritableFile(
        const std::string &path, const rocksdb::FileOptions &options, std::unique_ptr<rocksdb::FSWritableFile> *file,
        rocksdb::IODebugContext *context) override {
        if (std::exchange(flotilla::refusesNextTable, false)) return rocksdb::IOStatus::NoSpace(flotilla::tableRefusal);
        if ((OPENS_WITHOUT_OPTIONS_FILE || flotilla::refusesOptions) && path.compare(path.rfind('/') + 1, 8, "OPTIONS-") == 0) {
            return rocksdb::IOStatus::NotSupported(flotilla::optionsRefusal);
        }
        auto status = isLog(path) ? syncNewestLog(path.substr(0, path.rfind('/') + 1)) : rocksdb::IOStatus::OK();
        if (status.ok()) status = FileSystemWrapper::NewWritableFile(path, options, file, context);
        if (status.ok() && isLog(path)) *file = std::make_unique<flotilla::BoundedPreallocation>(std::move(*file));
        return status;
    }

    rocksdb::IOStatus NewSequentialFile(
        const std::string &path, const rocksdb::FileOptions &options, std::unique_ptr<rocksdb::FSSequentialFile> *file,
        rocksdb::IODebugContext *context) override {
        auto status = FileSystemWrapper::NewSequentialFile(path, options, file, context);
        if (!status.ok() || !isLog(path)) return status;
        std::optional<uint64_t> hole;
        status = flotilla::GaplessLog::findHole(**file, hole);
        if (status.ok()) status = FileSystemWrapper::NewSequentialFile(path, options, file, context);
        if (status.ok() && hole) *file = std::make_unique<flotilla::GaplessLog>(std::move(*file), *hole);
        return status;
    }

    rocksdb::IOStatus DeleteFile(
        const std::string &path, const rocksdb::IOOptions &options, rocksdb::IODebugContext *context) override {
        return remove(path.c_str()) ? rocksdb::IOStatus::OK() : FileSystemWrapper::DeleteFile(path, options, context);
    }

  private:
    // RocksDB writes to a new WAL file before it syncs the previous one. A power failure could then keep a later batch without an
    // earlier one. Writes are blocked while RocksDB creates the file, so this sync covers all earlier batches.
    rocksdb::IOStatus syncNewestLog(const std::string &directory) {
        std::vector<std::string> names;
        auto status = GetChildren(directory, rocksdb::IOOptions(), &names, nullptr);
        std::string path;
        uint64_t newest = 0;
        for (const auto &name : names) {
            char *suffix = nullptr;
            uint64_t number = std::strtoull(name.c_str(), &suffix, 10);
            if (number <= newest || std::strcmp(suffix, ".log") != 0) continue;
            newest = number;
            path = directory + name;
        }
        if (!status.ok() || path.empty()) return status;
        int descriptor = open(path.c_str(), O_RDONLY | O_CLOEXEC);
        int error = descriptor < 0 || fdatasync(descriptor) != 0 ? errno : 0;
        if (descriptor >= 0) close(descriptor);
        if (error == ENOSPC) return rocksdb::IOStatus::NoSpace("syncing " + path, std::strerror(error));
        return error == 0 ? status : rocksdb::IOStatus::IOError("syncing " + path, std::strerror(error));
    }

    const flotilla_file_remover remove;
};

}  // namespace

void flotilla_use_file_system(rocksdb_options_t *wrapped, flotilla_file_remover remove) {
    // Never destroyed: RocksDB's threads may outlive `main`.
    static rocksdb::Env *environment = rocksdb::NewCompositeEnv(std::make_shared<QuietFileSystem>(remove)).release();
    // Assumed: the C interface's options begin with those of C++.
    auto &options = *reinterpret_cast<rocksdb::Options *>(wrapped);
    options.env = environment;
#if OPENS_WITHOUT_OPTIONS_FILE
    options.fail_if_options_file_error = false;
#endif
}

#endif
