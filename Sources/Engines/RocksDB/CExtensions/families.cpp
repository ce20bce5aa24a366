// Assumes that the C API's options begin with `rocksdb::Options`.
#include "families.h"

#if __has_include(<rocksdb/db.h>)
#include <cstring>

#include "handles.h"
#include "refused_files.h"

using flotilla::unwrap;

namespace {

// RocksDB writes the OPTIONS file last, on the calling thread, and only if the change has succeeded. Its refusal is therefore no error.
template <typename Change> bool withoutOptionsFile(char **error, Change change) {
    flotilla::refusesOptions = true;
    rocksdb::Status status = change();
    flotilla::refusesOptions = false;
    if (status.ok() || status.ToString().find(flotilla::optionsRefusal) != std::string::npos) return true;
    if (error) *error = strdup(status.ToString().c_str());
    return false;
}

}  // namespace

// `rocksdb_create_column_family` cannot serve here: in RocksDB 11 it discards the handle when the OPTIONS file is refused.
rocksdb_column_family_handle_t *flotilla_create_family(rocksdb_t *database, rocksdb_options_t *wrapped, const char *name, char **error) {
    auto &options = *reinterpret_cast<rocksdb::Options *>(wrapped);
    rocksdb::ColumnFamilyHandle *family = nullptr;
    if (!withoutOptionsFile(error, [&] { return unwrap(database)->CreateColumnFamily(options, name, &family); })) {
        delete family;
        return nullptr;
    }
    return reinterpret_cast<rocksdb_column_family_handle_t *>(new rocksdb::ColumnFamilyHandle *(family));
}

void flotilla_destroy_family(rocksdb_column_family_handle_t *family) {
    delete unwrap(family);
    delete reinterpret_cast<rocksdb::ColumnFamilyHandle **>(family);
}

void flotilla_drop_family(rocksdb_t *database, rocksdb_column_family_handle_t *family, char **error) {
    withoutOptionsFile(error, [&] { return unwrap(database)->DropColumnFamily(unwrap(family)); });
}

void flotilla_set_background_compactions(rocksdb_t *database, rocksdb_column_family_handle_t *family, bool enabled) {
    withoutOptionsFile(nullptr, [&] {
        return unwrap(database)->SetOptions(unwrap(family), {{"disable_auto_compactions", enabled ? "false" : "true"}});
    });
}
#endif
