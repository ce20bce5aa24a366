package import FlotillaDataModel
internal import Keyspace

/// How a transaction affects disk space. A filling disk refuses the last kind first.
package enum WriteKind: Sendable, Comparable {
    /// It only deletes whole keys, and is never refused for lack of space.
    case delete
    /// It adds no data, but may rewrite rows, as `LREM`, `RENAME` and `EXPIRE` do.
    case removal
    case addition

    package init(_ transaction: Transaction) {
        self = transaction.traits.contains(.addsData) ? .addition : transaction.onlyDeletes ? .delete : .removal
    }
}

extension Transaction {
    fileprivate var onlyDeletes: Bool {
        guard form == .transaction else { return true }
        return commands.allSatisfy {
            switch ($0 as? KeyStep)?.action {
            case .delete?, .deleteAll?, .deleteRange?: true
            default: false
            }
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
