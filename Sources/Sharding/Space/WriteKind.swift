package import FlotillaDataModel
internal import Keyspace

/// How a transaction affects disk space. A filling disk refuses the last kind first.
package enum WriteKind: Sendable, Comparable {
    /// It only deletes whole keys, and is refused for lack of space only if it is very large.
    case delete
    /// A small transaction or script that only reads and deletes whole keys. It needs space for its entry and its result.
    case readAndDelete
    /// It adds no data, but may rewrite rows, as `LREM`, `RENAME` and `EXPIRE` do.
    case removal
    case addition

    package init(_ transaction: Transaction) {
        self =
            transaction.traits.contains(.addsData)
            ? .addition : transaction.onlyDeletes ? .delete : transaction.readsAndDeletes ? .readAndDelete : .removal
    }
}

extension Transaction {
    private static let smallBytesMax: Int = 64 << 10

    fileprivate var onlyDeletes: Bool { form != .transaction || commands.allSatisfy(Self.deletesKeys) }

    fileprivate var readsAndDeletes: Bool {
        payloadBytes <= Self.smallBytesMax
            && flattenedCommands.allSatisfy { !$0.traits.contains(.writes) || Self.deletesKeys($0) }
    }

    private static func deletesKeys(_ command: any KeyCommand) -> Bool {
        if command.traits.contains(.typed) { return (command as? TypedCommand)?.spec === CommandSpec.flushKey }
        return switch (command as? KeyStep)?.action {
        case .delete?, .deleteAll?, .deleteRange?: true
        default: false
        }
    }

    /// Whether it may write much more than its own size.
    package var mayExpand: Bool {
        form != .put && !(commands.count == 1 && commands[0].blindWrite != nil) && WriteKind(self) != .delete
    }

    /// Whether it may duplicate whole keys.
    package var copiesKeys: Bool {
        guard form == .transaction, traits.contains(.addsData) else { return false }
        return flattenedCommands.contains { $0.traits.contains(.addsData) && $0.accesses?.count ?? 0 > 1 }
    }
}
