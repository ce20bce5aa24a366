package import FlotillaDataModel
internal import Keyspace

/// Maps stored keys to the databases of standalone Redis mode, for a dump.
package struct DatabaseSelector {
    private let isStandalone: Bool
    private let writesSelect: Bool
    private var selected: Int?
    private var skippedKeys: Int = 0
    private var keepsPrefixes: Bool = false

    /// - Parameter isStandalone: if false, keys keep their stored names.
    package init(isStandalone: Bool, writesSelect: Bool = true) {
        (self.isStandalone, self.writesSelect) = (isStandalone, writesSelect)
    }

    /// A note about the keys that a standalone server will not get under their Redis names.
    package var warning: String? {
        if keepsPrefixes {
            return "keys keep their {dbN} prefix; give --redis-db all to load them into a standalone server"
        }
        guard skippedKeys > 0 else { return nil }
        return "skipped \(counted(skippedKeys, "key")) without a {dbN} prefix; "
            + "omit --redis-db to dump all keys"
    }

    /// Appends `SELECT` if the database changes. Returns the key's name in the dump, or `nil` to skip the key.
    package mutating func select(_ key: UnsafeRawBufferPointer, in output: inout [UInt8]) -> UnsafeRawBufferPointer? {
        guard isStandalone else {
            keepsPrefixes = keepsPrefixes || RedisDatabase.holding(key) != nil
            return key
        }
        guard let database = RedisDatabase.holding(key) else {
            skippedKeys += 1
            return nil
        }
        if writesSelect, selected != database.number {
            selected = database.number
            output += "*2\r\n$6\r\nSELECT\r\n$\(String(database.number).utf8.count)\r\n\(database.number)\r\n".utf8
        }
        return database.clientKey(key)
    }
}

extension RedisDatabase {
    package func clientKey(_ stored: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: stored.dropFirst(prefix.count))
    }
}
