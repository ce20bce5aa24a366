// Assumes that the C API's options begin with `rocksdb::Options`.
#include "file_system.h"

#if __has_include(<rocksdb/options.h>)
#include <rocksdb/file_system.h>
#include <rocksdb/options.h>

namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

class SinkFile final : public rocksdb::FSWritableFile {
  public:
    SinkFile(flotilla_table_append append, void *context) : append(append), context(context) {}

    using FSWritableFile::Append;
    IOStatus Append(const rocksdb::Slice &data, const IOOptions &, IODebugContext *) override {
        bytes += data.size();
        return append(context, data.data(), data.size()) ? IOStatus::OK() : IOStatus::IOError("cannot write the table");
    }

    uint64_t GetFileSize(const IOOptions &, IODebugContext *) override { return bytes; }
    IOStatus Close(const IOOptions &, IODebugContext *) override { return IOStatus::OK(); }
    IOStatus Flush(const IOOptions &, IODebugContext *) override { return IOStatus::OK(); }
    IOStatus Sync(const IOOptions &, IODebugContext *) override { return IOStatus::OK(); }
    IOStatus InvalidateCache(size_t, size_t) override { return IOStatus::OK(); }

  private:
    const flotilla_table_append append;
    void *const context;
    uint64_t bytes = 0;
};

class SinkFileSystem final : public rocksdb::FileSystemWrapper {
  public:
    SinkFileSystem(flotilla_table_append append, void *context) : FileSystemWrapper(Default()), append(append), context(context) {}

    const char *Name() const override { return "FlotillaTableSink"; }

    IOStatus NewWritableFile(
        const std::string &, const rocksdb::FileOptions &, std::unique_ptr<rocksdb::FSWritableFile> *file, IODebugContext *) override {
        *file = std::make_unique<SinkFile>(append, context);
        return IOStatus::OK();
    }

  private:
    const flotilla_table_append append;
    void *const context;
};

}  // namespace

struct flotilla_table_sink {
    std::unique_ptr<rocksdb::Env> environment;
};

flotilla_table_sink *flotilla_table_sink_create(rocksdb_options_t *options, flotilla_table_append append, void *context) {
    auto *sink = new flotilla_table_sink{rocksdb::NewCompositeEnv(std::make_shared<SinkFileSystem>(append, context))};
    reinterpret_cast<rocksdb::Options *>(options)->env = sink->environment.get();
    return sink;
}

void flotilla_table_sink_destroy(flotilla_table_sink *sink) { delete sink; }
#endif
