/// Returns `nil` for a row that awaits removal.
typealias ItemDecoder = (_ suffix: ArraySlice<UInt8>, _ row: [UInt8]) throws -> CollectionPage.Item?

/// Converts between a collection's rows and the items of `CollectionPage`.
protocol Portable {
    var firstItemRow: [UInt8] { get }
    func itemDecoder() throws -> ItemDecoder
    func add(item: CollectionPage.Item) throws
}

extension Portable {
    var firstItemRow: [UInt8] { [] }

    fileprivate func require(_ length: Int, _ item: CollectionPage.Item) throws {
        guard item.count == length else { throw ReplyError("its length must be \(length), not \(item.count)") }
    }
}

extension HashValue: Portable {
    func itemDecoder() -> ItemDecoder {
        { _, row in
            let entry: Entry = try self.decode(row)
            return [entry.member, entry.payload]
        }
    }

    func add(item: CollectionPage.Item) throws {
        try require(2, item)
        try insert(item[0], item[1])
    }
}

extension SetValue: Portable {
    func itemDecoder() -> ItemDecoder { { _, row in [try self.decode(row).member] } }

    func add(item: CollectionPage.Item) throws {
        try require(1, item)
        try insert(item[0])
    }
}

extension ListValue: Portable {
    var firstItemRow: [UInt8] { suffix(0) }

    func itemDecoder() -> ItemDecoder { { _, row in [row] } }

    func add(item: CollectionPage.Item) throws {
        try require(1, item)
        try push(item[0], left: false)
    }
}

extension SortedSetValue: Portable {
    var firstItemRow: [UInt8] { Self.indexStart }

    func itemDecoder() -> ItemDecoder {
        { suffix, row in
            let entry: ScoredMember = Self.entry(suffix, row)
            return [entry.member, Array(entry.score.replyText.utf8)]
        }
    }

    func add(item: CollectionPage.Item) throws {
        try require(2, item)
        guard let score = Double(score: item[1]) else { throw ReplyError.notAFloat }
        try updateScore(of: item[0]) { _ in score }
    }
}

extension StreamValue: Portable {
    var stateItem: CollectionPage.Item { [text("state"), last.text, maxDeleted.text, text(entriesAdded)] }

    func itemDecoder() throws -> ItemDecoder {
        let names: [UInt64: [UInt8]] = Dictionary(try StreamGroup.all(in: self).map { ($0.number, $0.name) }) {
            first, _ in first
        }
        return { suffix, row in
            if suffix.first == Self.entryKind {
                return [text("entry"), StreamID(endOf: suffix).text] + (try Self.fields(of: row))
            }
            if suffix.first == StreamGroup.kind {
                let group: StreamGroup = try StreamGroup(row: row, in: self)
                return [text("group"), group.name, group.lastDelivered.text, text(group.entriesRead ?? -1)]
            }
            guard let group = names[suffix.dropFirst().leadingNumber] else { return nil }
            if suffix.dropFirst(9).first == StreamGroup.consumerKind {
                let consumer: StreamGroup.Consumer = try StreamGroup.Consumer(row: row)
                return [text("consumer"), group, consumer.name, text(consumer.seenAt)]
            }
            let entry: StreamGroup.Pending = try StreamGroup.Pending(StreamID(endOf: suffix), row: row)
            return [
                text("pending"), group, entry.consumer, entry.id.text, text(entry.deliveredAt), text(entry.deliveries),
            ]
        }
    }

    func add(item: CollectionPage.Item) throws {
        func number(_ index: Int) throws -> Int {
            guard let number = Int64(decimal: item[index]), number >= 0 else { throw ReplyError.notAnInteger }
            return Int(number)
        }
        let kind: String = item[0].excerpt
        try require(kind == "entry" ? max(4, item.count & ~1) : kind == "pending" ? 6 : 4, item)
        try beginWrite()
        switch kind {
        case "state":
            (last, maxDeleted, entriesAdded) = (
                max(last, try StreamID(item[1])), try StreamID(item[2]), max(count, try number(3))
            )
        case "entry":
            let id: StreamID = try StreamID(item[1])
            guard id != .zero, try entry(id) == nil else { throw ReplyError("the entry's ID is zero or in use") }
            try insert(id, Array(item.dropFirst(2)))
            entriesAdded = max(entriesAdded, count)
        case "group":
            let group: StreamGroup = try StreamGroup.find(item[1], in: self) ?? StreamGroup(creating: item[1], in: self)
            (group.lastDelivered, group.entriesRead) = (
                try StreamID(item[2]), item[3].isKeyword("-1") ? nil : try number(3)
            )
            try group.save()
        case "consumer", "pending":
            guard let group = try StreamGroup.find(item[1], in: self) else {
                throw ReplyError("its group must come first")
            }
            if kind == "consumer" {
                try group.touch(item[2], at: UInt64(try number(3)))
            } else {
                let id: StreamID = try StreamID(item[3])
                try group.setPending(
                    id,
                    StreamGroup.Pending(
                        id: id, consumer: item[2], deliveredAt: UInt64(try number(4)), deliveries: try number(5)))
            }
            try group.save()
        default: throw ReplyError("it must begin with state, entry, group, consumer or pending")
        }
    }
}

private func text(_ value: some CustomStringConvertible) -> [UInt8] { Array(value.description.utf8) }
