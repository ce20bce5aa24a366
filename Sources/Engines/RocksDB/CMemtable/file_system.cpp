// Wraps RocksDB's file system. Every version detects holes in the WAL; only 7.8 omits the OPTIONS file.
#include "file_system.h"

#if __has_include(<rocksdb/version.h>)
#include <rocksdb/version.h>

#include <rocksdb/file_system.h>
#include <rocksdb/options.h>

#include "log_file.h"

#define IS_TUNED_VERSION (ROCKSDB_MAJOR == 7 && ROCKSDB_MINOR == 8)

namespace {

bool isLog(const std::string &path) { return path.size() > 4 && path.compare(path.size() - 4, 4, ".log") == 0; }

class QuietFileSystem final : public rocksdb::FileSystemWrapper {
  public:
    explicit QuietFileSystem(flotilla_file_remover remove) : FileSystemWrapper(Default()), remove(remove) {}

    const char *Name() const override { return "FlotillaFiles"; }

    // With each family that is made or dropped, the options of all are written, synced and parsed again, and nobody writes meanwhile.
    // They are given at every opening, and RocksDB goes on without the file.
    rocksdb::IOStatus NewWritableFile(
        const std::string &path, const rocksdb::FileOptions &options, std::unique_ptr<rocksdb::FSWritableFile> *file,
        rocksdb::IODebugContext *context) override {
        if (IS_TUNED_VERSION && path.compare(path.rfind('/') + 1, 8, "OPTIONS-") == 0) {
            return rocksdb::IOStatus::NotSupported("Flotilla keeps no file of options");
        }
        auto status = FileSystemWrapper::NewWritableFile(path, options, file, context);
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
    const flotilla_file_remover remove;
};

}  // namespace

void flotilla_use_file_system(rocksdb_options_t *wrapped, flotilla_file_remover remove) {
    // Never destroyed: RocksDB's threads may outlive `main`.
    static rocksdb::Env *environment = rocksdb::NewCompositeEnv(std::make_shared<QuietFileSystem>(remove)).release();
    // Assumed: the C interface's options begin with those of C++.
    auto &options = *reinterpret_cast<rocksdb::Options *>(wrapped);
    options.env = environment;
#if IS_TUNED_VERSION
    options.fail_if_options_file_error = false;
#endif
}

bool flotilla_rocksdb_is_tuned(void) { return IS_TUNED_VERSION; }

#endif
