#if LMDB
    /// Verifies the B+ trees of an unmapped LMDB file. LMDB trusts every offset and page number, so a damaged one
    /// would crash the process or hide rows.
    ///
    /// A damaged value passes, because reading it reports the failed checksum and affects no other row.
    struct LMDBTreeCheck {
        private typealias Layout = LMDBFile.Layout
        private typealias Key = UnsafeRawBufferPointer

        private enum Contents { case freePages, databases, rows }

        /// LMDB's `MDB_db`.
        private struct Tree {
            static let bytes: Int = 48

            let flags: UInt16
            let depth: UInt16
            let pageCounts: [UInt64]
            let entries: UInt64
            let root: UInt64

            init(_ record: [UInt8], at offset: Int = 0) {
                flags = record.number(offset + 4, as: UInt16.self)
                depth = record.number(offset + 6, as: UInt16.self)
                pageCounts = [8, 16, 24].map { record.number(offset + $0, as: UInt64.self) }
                entries = record.number(offset + 32, as: UInt64.self)
                root = record.number(offset + 40, as: UInt64.self)
            }
        }

        /// LMDB's `MDB_node`. In a branch page, `size` and `flags` together are the child's page number.
        private struct Node {
            let size: Int
            let flags: UInt16
            let key: Key
            let data: UnsafeRawBufferPointer
        }

        private static let freeTreeOffset: Int = Layout.pageHeader + 24
        private static let pageUpperOffset: Int = 14
        private static let overflowPageFlag: UInt16 = 4
        private static let databaseNodeFlag: UInt16 = 2
        private static let integerKeyFlag: UInt16 = 8
        private static let treeFlagsMask: UInt16 = 0x7e

        private let file: LMDBFile
        private let deadline: ContinuousClock.Instant
        private var isOverBudget: Bool = false
        private var bytesLeft: UInt64 = .max
        /// One bit per page that is known to be free or in a tree.
        private var claimed: [UInt64]
        private var databases: [(name: String, tree: Tree)] = []
        private var lastFreeingTransaction: UInt64?
        /// Rows with a failed checksum whose key may still be examined.
        private var keySearchesLeft: Int = 16

        /// Checks the families in ascending order, and stops without an error at the deadline or after `bytesMax`.
        static func run(on file: LMDBFile, until deadline: ContinuousClock.Instant, bytesMax: UInt64)
            throws(EngineError)
        {
            var check: LMDBTreeCheck = LMDBTreeCheck(file, deadline)
            try check.checkFreePages()
            check.bytesLeft = bytesMax
            try check.checkDatabases()
        }

        private init(_ file: LMDBFile, _ deadline: ContinuousClock.Instant) {
            self.file = file
            self.deadline = deadline
            claimed = Array(repeating: 0, count: Int(file.lastPage / 64) + 1)
        }

        private mutating func checkFreePages() throws(EngineError) {
            var isDistinct: Bool = true
            try file.forEachFreePage { if !claim($0) { isDistinct = false } }
            guard isDistinct else { throw file.damage("a free page is listed twice") }
            try check(Tree(file.meta, at: Self.freeTreeOffset), of: .freePages, named: "the free list")
            // Every commit frees the previous root. A mismatch means that the older meta page passes for the newer one.
            let transaction: UInt64 = file.meta.number(Layout.transaction, as: UInt64.self)
            guard isOverBudget || lastFreeingTransaction ?? transaction == transaction else {
                throw file.damage("the free list does not belong to transaction \(transaction)")
            }
        }

        private mutating func checkDatabases() throws(EngineError) {
            try check(Tree(file.meta, at: Self.freeTreeOffset + Tree.bytes), of: .databases, named: "the main database")
            let journal: String = LMDBEnvironment.name(Journal.family)
            let longKeys = LMDBEnvironment.name(LMDBLongKeys.family)
            for (name, tree) in databases.sorted(by: { ($0.name.count, $0.name) < ($1.name.count, $1.name) }) {
                // Names have no checksum, and nothing else would notice a missing journal.
                let isFamily: Bool =
                    name.count < journal.count
                    && UInt64(name.dropFirst()).map { LMDBEnvironment.name(FamilyID($0)) } == name
                guard isFamily || [journal, longKeys, LMDBTransaction.droppedName].contains(name) else {
                    throw file.damage("unexpected database name \(name.debugDescription)")
                }
                try check(tree, of: .rows, named: "database \(name)")
            }
        }

        private mutating func check(_ tree: Tree, of contents: Contents, named name: String) throws(EngineError) {
            let hasValidFlags: Bool =
                contents == .freePages ? tree.flags & Self.treeFlagsMask == Self.integerKeyFlag : tree.flags == 0
            guard hasValidFlags, tree.depth <= Layout.depthMax, (tree.root == .max) == (tree.depth == 0),
                tree.pageCounts.allSatisfy({ $0 <= file.lastPage })
            else { throw file.damage("the header of \(name) is invalid") }
            let entries: Int = tree.depth == 0 ? 0 : try visit(tree.root, tree.depth, contents, from: nil, to: nil)
            guard isOverBudget || entries == tree.entries else {
                throw file.damage("\(name) has \(entries) rows instead of \(tree.entries)")
            }
        }

        /// Returns false if the page is out of range or already claimed.
        private mutating func claim(_ page: UInt64) -> Bool {
            let bit: UInt64 = 1 << (page % 64)
            guard page >= 2, page <= file.lastPage, claimed[Int(page / 64)] & bit == 0 else { return false }
            claimed[Int(page / 64)] |= bit
            return true
        }

        private func invalid(_ page: UInt64) -> EngineError { file.damage("page \(page) is invalid") }

        private mutating func read(_ number: UInt64, flags: UInt16, count: Int) throws(EngineError) -> [UInt8] {
            guard claim(number) else { throw file.damage("a reference to page \(number) is invalid") }
            let page: [UInt8] = try file.read(number, count: count)
            guard page.number(0, as: UInt64.self) == number, page.number(Layout.pageFlags, as: UInt16.self) == flags
            else { throw invalid(number) }
            bytesLeft -= min(bytesLeft, UInt64(count))
            if bytesLeft == 0 || ContinuousClock.now >= deadline { isOverBudget = true }
            return page
        }

        /// Returns the number of rows in the subtree, whose keys must lie in `lower..<upper`.
        private mutating func visit(
            _ number: UInt64, _ depth: UInt16, _ contents: Contents, from lower: Key?, to upper: Key?
        ) throws(EngineError) -> Int {
            guard !isOverBudget else { return 0 }
            let isLeaf: Bool = depth == 1
            let page: UnsafeMutableRawBufferPointer = .allocate(byteCount: file.pageBytes, alignment: 8)
            defer { page.deallocate() }
            try read(number, flags: isLeaf ? Layout.leaf : Layout.branch, count: page.count).withUnsafeBytes {
                page.copyMemory(from: $0)
            }
            // The first key of a branch page is unused.
            guard let nodes = Self.nodes(in: UnsafeRawBufferPointer(page), isLeaf: isLeaf),
                contents == .freePages || Self.areSorted(nodes.dropFirst(isLeaf ? 0 : 1), from: lower, to: upper)
            else { throw invalid(number) }
            if isLeaf {
                for node in nodes where !isOverBudget { try checkRow(node, contents, page: number) }
                return nodes.count
            }
            var rows: Int = 0
            for (index, node) in nodes.enumerated() {
                rows += try visit(
                    UInt64(node.size) | UInt64(node.flags) << 32, depth - 1, contents,
                    from: index == 0 ? lower : node.key, to: index + 1 < nodes.count ? nodes[index + 1].key : upper)
            }
            return rows
        }

        /// Returns `nil` unless the nodes exactly fill the used part of the page.
        private static func nodes(in page: UnsafeRawBufferPointer, isLeaf: Bool) -> [Node]? {
            func field(_ offset: Int) -> Int { Int(page.loadUnaligned(fromByteOffset: offset, as: UInt16.self)) }
            let (lower, upper): (Int, Int) = (field(Layout.pageLower), field(pageUpperOffset))
            guard lower > Layout.pageHeader, lower % 2 == 0, lower <= upper, upper <= page.count else { return nil }
            var nodes: [Node] = []
            var usedBytes: Int = 0
            for pointer in stride(from: Layout.pageHeader, to: lower, by: 2) {
                let start: Int = field(pointer)
                let keyStart: Int = start + Layout.nodeHeader
                guard start >= upper, start % 2 == 0, keyStart <= page.count else { return nil }
                let size: Int = field(start) | field(start + 2) << 16
                let flags: UInt16 = UInt16(field(start + 4))
                let keyEnd: Int = keyStart + field(start + 6)
                let end: Int = keyEnd + (!isLeaf ? 0 : flags == Layout.largeValue ? 8 : size)
                guard end <= page.count else { return nil }
                usedBytes += (end - start + 1) & ~1
                nodes.append(
                    Node(
                        size: size, flags: flags, key: Key(rebasing: page[keyStart..<keyEnd]),
                        data: UnsafeRawBufferPointer(rebasing: page[keyEnd..<end])))
            }
            return usedBytes == page.count - upper ? nodes : nil
        }

        private static func areSorted(_ nodes: ArraySlice<Node>, from lower: Key?, to upper: Key?) -> Bool {
            if let lower, let first = nodes.first, compareKeys(first.key, lower) < 0 { return false }
            if let upper, let last = nodes.last, compareKeys(last.key, upper) >= 0 { return false }
            return zip(nodes, nodes.dropFirst()).allSatisfy { compareKeys($0.key, $1.key) < 0 }
        }

        private mutating func checkRow(_ node: Node, _ contents: Contents, page: UInt64) throws(EngineError) {
            if contents == .databases {
                guard node.flags == Self.databaseNodeFlag, node.size == Tree.bytes else { throw invalid(page) }
                return databases.append((String(decoding: node.key, as: UTF8.self), Tree(Array(node.data))))
            }
            guard node.flags == 0 || node.flags == Layout.largeValue else { throw invalid(page) }
            let overflow: [UInt8]? = node.flags == 0 ? nil : try overflowValue(of: node)
            if contents == .freePages {
                // `forEachFreePage` has checked the key's length.
                let transaction: UInt64 = node.key.loadUnaligned(as: UInt64.self)
                if let last = lastFreeingTransaction, transaction <= last { throw invalid(page) }
                lastFreeingTransaction = transaction
            } else if overflow?.withUnsafeBytes({ isKeyDamaged(node.key, $0) }) ?? isKeyDamaged(node.key, node.data) {
                throw file.damage("a key in page \(page) fails its checksum")
            }
        }

        private mutating func overflowValue(of node: Node) throws(EngineError) -> [UInt8] {
            let first: UInt64 = node.data.loadUnaligned(as: UInt64.self)
            let header: [UInt8] = try read(first, flags: Self.overflowPageFlag, count: Layout.pageHeader)
            let pages: Int = Int(header.number(Layout.pageLower, as: UInt32.self))
            guard pages * file.pageBytes >= Layout.pageHeader + node.size,
                (1..<pages).allSatisfy({ claim(first + UInt64($0)) })
            else { throw invalid(first) }
            bytesLeft -= min(bytesLeft, UInt64(pages * file.pageBytes))
            return try file.read(first, skipping: Layout.pageHeader, count: node.size)
        }

        /// Whether one flipped bit in the key explains a failed checksum. A lookup would report such a row as absent.
        private mutating func isKeyDamaged(_ key: Key, _ record: UnsafeRawBufferPointer) -> Bool {
            guard keySearchesLeft > 0, RecordCheck.open(key, record) == nil else { return false }
            keySearchesLeft -= 1
            return (0..<key.count * 8).contains { bit in
                var candidate: [UInt8] = Array(key)
                candidate[bit / 8] ^= 1 << (bit % 8)
                return candidate.withUnsafeBytes { RecordCheck.open($0, record) != nil }
            }
        }
    }
#endif
