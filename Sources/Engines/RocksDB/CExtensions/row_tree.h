// The rows of one memtable in their order: a B+ tree that only grows. Knows nothing of RocksDB but the form of a row, and nothing
// of threads.
//
// What a search costs is the memory that it touches. A node has what all of its keys begin with, and of each the next eight bytes:
// rows themselves are looked at only where those are equal.
#pragma once

#include <endian.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <new>
#include <string_view>
#include <utility>

namespace flotilla {

// Its length as a varint, the key, eight bytes of version, and a value that isn't read here (RocksDB's db/memtable.cc).
using Row = const char *;

struct Key {
    std::string_view name;
    uint64_t version;

    Key(const char *bytes, size_t count) : name(bytes, count - sizeof version) {
        std::memcpy(&version, bytes + name.size(), sizeof version);
        version = le64toh(version);
    }

    static Key of(Row row) {
        size_t count = 0;
        for (int shift = 0;; shift += 7) {
            auto byte = static_cast<uint8_t>(*row++);
            count |= size_t(byte & 0x7f) << shift;
            if (byte < 0x80) return Key(row, count);
        }
    }

    // The newest version first.
    bool operator<(const Key &other) const {
        int order = name.compare(other.name);
        return order != 0 ? order < 0 : version > other.version;
    }

    // Eight bytes from a place on, as a number; zeros where there are none.
    uint64_t head(size_t from) const {
        uint64_t bytes = 0;
        std::memcpy(&bytes, name.data() + from, std::min(sizeof bytes, name.size() - from));
        return be64toh(bytes);
    }
};

struct Node {
    static constexpr int capacity = 32;

    // Of a leaf: the one to its right.
    Node *next = nullptr;
    uint8_t count = 0;
    uint8_t sharedCount = 0;
    char shared[54];
    uint64_t heads[capacity];
    Row rows[capacity];

    // How many rows are below the key.
    int rank(const Key &key) const {
        if (int order = compareShared(key)) return order < 0 ? 0 : count;
        uint64_t head = key.head(sharedCount);
        // Without branches, which would be guessed wrongly every other time.
        int low = 0;
        for (int left = count; left > 1; left -= left / 2) low += heads[low + left / 2 - 1] < head ? left / 2 : 0;
        low += count > 0 && heads[low] < head;
        int high = low;
        while (high < count && heads[high] == head) high++;
        auto isBelow = [&](Row row) { return Key::of(row) < key; };
        // Mostly they are versions of one key, and this one is newer.
        if (low == high || !isBelow(rows[low])) return low;
        return int(std::partition_point(rows + low + 1, rows + high, isBelow) - rows);
    }

    void insert(int place, Row row) {
        std::copy_backward(rows + place, rows + count, rows + count + 1);
        std::copy_backward(heads + place, heads + count, heads + count + 1);
        rows[place] = row;
        Key key = Key::of(row);
        if (count++ == 0 || compareShared(key) != 0) return index();
        heads[place] = key.head(sharedCount);
    }

    // Keeps so many rows; those from `first` on go to an empty node.
    void split(int kept, int first, Node &right) {
        right.count = uint8_t(std::copy(rows + first, rows + count, right.rows) - right.rows);
        count = uint8_t(kept);
        index();
        right.index();
    }

    void prefetch() const {
        for (size_t line = 0; line < sizeof(Node); line += 64) __builtin_prefetch(reinterpret_cast<const char *>(this) + line);
    }

    // For who walks: rows lie in the order of their arrival.
    void prefetchRow(int place) const {
        if (place < count) {
            for (int line = 0; line < 256; line += 64) __builtin_prefetch(rows[place] + line);
        } else if (place == count && next != nullptr) {
            next->prefetch();
        }
    }

  private:
    int compareShared(const Key &key) const { return key.name.substr(0, sharedCount).compare({shared, sharedCount}); }

    // Makes `shared` and `heads` anew.
    void index() {
        for (int place = 0; place < count; place++) __builtin_prefetch(rows[place]);
        auto first = Key::of(rows[0]).name.substr(0, sizeof shared), last = Key::of(rows[count - 1]).name;
        sharedCount = uint8_t(std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first - first.begin());
        std::memcpy(shared, first.data(), sharedCount);
        for (int place = 0; place < count; place++) heads[place] = Key::of(rows[place]).head(sharedCount);
    }
};

// `rows[n]` is the first row under `children[n + 1]`.
struct Branch : Node {
    Node *children[capacity + 1];
};

// A row and where it was when it was found; no row: beyond either end.
struct Position {
    Row row = nullptr;
    const Node *leaf = nullptr;
    int place = 0;
};

class RowTree {
  public:
    // Makes room for one more row. `allocate` gives so many bytes, aligned, for as long as the tree lives.
    //
    // Any node but the root is half full at least: a leaf has 16 rows, a branch 16 children.
    template <typename Allocate> void reserve(Allocate allocate) {
        constexpr size_t half = Node::capacity / 2;
        if (reserved % half == 0) spareLeaves = spare(new (allocate(sizeof(Node))) Node, spareLeaves);
        if (reserved % (half * (half - 1)) == half) spareBranches = spare(new (allocate(sizeof(Branch))) Branch, spareBranches);
        if (reserved == half) spareBranches = spare(new (allocate(sizeof(Branch))) Branch, spareBranches);
        reserved++;
    }

    // There is room for it, and no row of the tree has its key and version.
    void insert(Row row) {
        Key key = Key::of(row);
        if (tail != nullptr && tail->count < Node::capacity && Key::of(tail->rows[tail->count - 1]) < key) {
            return tail->insert(tail->count, row);
        }
        if (root == nullptr) root = take(spareLeaves);
        if (root->count == Node::capacity) {
            auto above = static_cast<Branch *>(take(spareBranches));
            above->children[0] = root;
            split(*above, 0, height == 0);
            root = above;
            height++;
        }
        Node *node = root;
        // What is full is split on the way down: there is always room above.
        for (int level = height; level > 0; level--) {
            auto &branch = static_cast<Branch &>(*node);
            int place = branch.rank(key);
            branch.children[place]->prefetch();
            if (branch.children[place]->count == Node::capacity) {
                split(branch, place, level == 1);
                place = branch.rank(key);
            }
            node = branch.children[place];
        }
        node->insert(node->rank(key), row);
        tail = node->next == nullptr ? node : nullptr;
    }

    Position first() const { return find([](const Node &) { return 0; }, 0); }
    Position last() const { return find([](const Node &node) { return int(node.count); }, -1); }
    Position atOrAfter(const Key &key) const { return find([&](const Node &node) { return node.rank(key); }, 0); }
    Position before(const Key &key) const { return find([&](const Node &node) { return node.rank(key); }, -1); }

    Position after(Position position) const {
        bool hasMoved = position.place >= position.leaf->count || position.leaf->rows[position.place] != position.row;
        if (hasMoved) position = atOrAfter(Key::of(position.row));
        position.leaf->prefetchRow(position.place + 3);
        return at(position.leaf, position.place + 1);
    }

  private:
    Node *root = nullptr;
    // The last leaf, if the last row went there: all of a log's do, and need no search.
    Node *tail = nullptr;
    // Of branches above the leaves.
    int height = 0;
    // Rows that there is room for, and the nodes that aren't used yet, chained by `next`.
    size_t reserved = 0;
    Node *spareLeaves = nullptr, *spareBranches = nullptr;

    static Node *spare(Node *node, Node *others) {
        node->next = others;
        return node;
    }

    static Node *take(Node *&spares) {
        Node *node = spares;
        spares = std::exchange(node->next, nullptr);
        return node;
    }

    // A key is led to a leaf whose first row is below it, or to the first leaf.
    template <typename Choose> Position find(Choose choose, int offset) const {
        const Node *node = root;
        if (node == nullptr) return {};
        for (int level = height; level > 0; level--) {
            node = static_cast<const Branch *>(node)->children[choose(*node)];
            node->prefetch();
        }
        return at(node, choose(*node) + offset);
    }

    static Position at(const Node *leaf, int place) {
        if (leaf == nullptr || place < 0) return {};
        return place < leaf->count ? Position{leaf->rows[place], leaf, place} : at(leaf->next, 0);
    }

    void split(Branch &parent, int place, bool isLeaf) {
        constexpr int half = Node::capacity / 2;
        Node &left = *parent.children[place];
        Row middle = left.rows[half];
        Node *right;
        if (isLeaf) {
            right = take(spareLeaves);
            right->next = left.next;
            left.next = right;
        } else {
            auto branch = static_cast<Branch *>(take(spareBranches));
            std::copy_n(static_cast<Branch &>(left).children + half + 1, half, branch->children);
            right = branch;
        }
        left.split(half, isLeaf ? half : half + 1, *right);
        Node **end = parent.children + parent.count + 1;
        std::copy_backward(parent.children + place + 1, end, end + 1);
        parent.children[place + 1] = right;
        parent.insert(place, middle);
    }
};

}  // namespace flotilla
