// A `RowTree` as RocksDB's memtable.
//
// The interface is public, but three types that it names are not. What is assumed of them is marked, and holds in the versions
// below. Later versions keep their skip list until the assumptions have been checked.
#include "memtable.h"

#if __has_include(<rocksdb/version.h>)
#include <rocksdb/version.h>
#endif

#if defined(ROCKSDB_MAJOR) && ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR <= 1108

#include <rocksdb/memtablerep.h>
#include <rocksdb/options.h>

#include <mutex>
#include <vector>

#include "row_tree.h"

namespace flotilla {
namespace {

using rocksdb::Slice;

// One thread inserts while others read. The lock is held for one step in the tree; rows never change, and are read without it.
//
// Rows wait until somebody reads, or there are many. With dozens of families each tree has left the processor's caches when its next
// row comes; rows that go in together find it there.
class TreeMemtable final : public rocksdb::MemTableRep {
  public:
    using MemTableRep::MemTableRep;

    // An arena hands its bytes out from the top down, and nobody has touched them for long. So room for a row like this one is fetched
    // now, and is there when this family's next one comes.
    rocksdb::KeyHandle Allocate(size_t bytes, char **start) override {
        auto row = MemTableRep::Allocate(bytes, start);
        auto top = reinterpret_cast<uintptr_t>(*start);
        for (size_t below = 64; below < std::min(bytes, fetchedMax) + 64; below += 64) {
            __builtin_prefetch(reinterpret_cast<const void *>(top - below), 1, 2);
        }
        return row;
    }

    void Insert(rocksdb::KeyHandle row) override {
        std::lock_guard guard(lock);
        tree.reserve([this](size_t bytes) { return allocateAligned(bytes); });
        waiting.push_back(static_cast<Row>(row));
        if (waiting.size() >= waitingMax) settle();
    }

    bool Contains(Row row) const override {
        Walk walk(const_cast<TreeMemtable &>(*this));
        walk.seek(Key::of(row));
        return walk.Valid() && !(Key::of(row) < Key::of(walk.key()));
    }

    void Get(const rocksdb::LookupKey &key, void *context, bool (*wantsMore)(void *, Row)) override {
        Walk walk(*this);
        // Assumed: a LookupKey begins with a pointer to itself in the form of a row.
        walk.seek(Key::of(reinterpret_cast<const Row &>(key)));
        while (walk.Valid() && wantsMore(context, walk.key())) walk.Next();
    }

    // All but a few KiB is in the allocator, which RocksDB counts. It must not grow but by `Insert`.
    size_t ApproximateMemoryUsage() override { return 0; }

    Iterator *GetIterator(rocksdb::Arena *arena) override {
        if (arena == nullptr) return new Walk(*this);
        // Only a memtable can ask an allocator for room. Assumed: an Arena's first base is Allocator.
        TreeMemtable asker(reinterpret_cast<rocksdb::Allocator *>(arena));
        return new (asker.allocateAligned(sizeof(Walk))) Walk(*this);
    }

  private:
    // A reader waits for so many at most: some tenths of a millisecond.
    static constexpr size_t waitingMax = 1024;
    // Of more bytes the processor sees by itself that they are wanted.
    static constexpr size_t fetchedMax = 1024;

    std::mutex lock;
    RowTree tree;
    std::vector<Row> waiting;

    // Under the lock.
    void settle() {
        constexpr size_t ahead = 8;
        for (size_t place = 0; place < waiting.size(); place++) {
            if (place + ahead < waiting.size()) __builtin_prefetch(waiting[place + ahead]);
            tree.insert(waiting[place]);
        }
        waiting.clear();
    }

    void *allocateAligned(size_t bytes) {
        size_t room = bytes + alignof(uint64_t) - 1;
        char *start;
        void *place = Allocate(room, &start);
        return std::align(alignof(uint64_t), bytes, place, room);
    }

    class Walk final : public Iterator {
      public:
        explicit Walk(TreeMemtable &table) : table(table), tree(table.tree) {}

        bool Valid() const override { return position.row != nullptr; }
        Row key() const override { return position.row; }

        void seek(const Key &key) { go([&] { return tree.atOrAfter(key); }); }
        void Seek(const Slice &key, Row row) override { seek(either(key, row)); }
        void SeekToFirst() override { go([&] { return tree.first(); }); }
        void SeekToLast() override { go([&] { return tree.last(); }); }
        void Next() override { go([&] { return tree.after(position); }); }
        void Prev() override { go([&] { return tree.before(Key::of(position.row)); }); }

        void SeekForPrev(const Slice &key, Row row) override {
            Key sought = either(key, row);
            seek(sought);
            if (!Valid() || sought < Key::of(position.row)) go([&] { return tree.before(sought); });
        }

      private:
        TreeMemtable &table;
        const RowTree &tree;
        Position position;

        static Key either(const Slice &key, Row row) { return row != nullptr ? Key::of(row) : Key(key.data(), key.size()); }

        template <typename Step> void go(Step step) {
            std::lock_guard guard(table.lock);
            table.settle();
            position = step();
        }
    };
};

class TreeFactory final : public rocksdb::MemTableRepFactory {
  public:
    const char *Name() const override { return "FlotillaTree"; }

    using MemTableRepFactory::CreateMemTableRep;
    rocksdb::MemTableRep *CreateMemTableRep(
        const rocksdb::MemTableRep::KeyComparator &, rocksdb::Allocator *allocator, const rocksdb::SliceTransform *,
        rocksdb::Logger *) override {
        return new TreeMemtable(allocator);
    }
};

}  // namespace
}  // namespace flotilla

void flotilla_use_tree_memtable(rocksdb_options_t *wrapped) {
    // Assumed: the C interface's options begin with those of C++.
    auto &options = *reinterpret_cast<rocksdb::Options *>(wrapped);
    options.memtable_factory = std::make_shared<flotilla::TreeFactory>();
    options.allow_concurrent_memtable_write = false;
}

#elif defined(ROCKSDB_MAJOR)

#warning "Flotilla's memtable is not checked against this RocksDB, so writes use the slower skip list"

void flotilla_use_tree_memtable(rocksdb_options_t *) {}

#endif
