import ArgumentParser
import FlotillaClientCommands
import FlotillaDataModel
import FlotillaInspectCommands
import FlotillaOperations
import Keyspace
import Testing

/// How `--redis-db` maps keys.
@Suite struct RedisDatabaseTests {
    private let database: RedisDatabase = RedisDatabase.standalone[1]

    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    @Test func optionSelectsOneDatabase() throws {
        #expect(try RedisDatabaseOption.parse([]).database == .keyspace)
        #expect(try RedisDatabaseOption.parse(["--redis-db", "1"]).database == database)
        for value in ["16", "-1", "", "all"] {
            #expect(throws: (any Error).self) { try RedisDatabaseOption.parse(["--redis-db=\(value)"]) }
        }
    }

    @Test func standaloneMeansAllDatabases() throws {
        #expect(try RedisDatabasesOption.parse(["--standalone"]).isAll)
        #expect(try RedisDatabasesOption.parse(["--redis-db", "ALL"]).isAll)
        #expect(try !RedisDatabasesOption.parse(["--redis-db", "0"]).isAll)
        #expect(throws: (any Error).self) { try RedisDatabasesOption.parse(["--standalone", "--redis-db", "0"]) }
    }

    @Test func rangesStayInsideTheDatabase() {
        #expect(database.storedRange() == ScanRange(start: bytes("{db1}"), end: bytes("{db1~")))
        #expect(database.storedRange(end: bytes("m")) == ScanRange(start: bytes("{db1}"), end: bytes("{db1}m")))
        #expect(database.storedRange(prefix: [0xFF]).end == bytes("{db1~"))
        #expect(RedisDatabase.keyspace.storedRange() == ScanRange())
    }

    @Test func inputLinesMapKeysButNotValues() throws {
        #expect(
            try BatchOperation(bytes("cas a b c"), database: database)
                == .compareAndSet(bytes("{db1}a"), expected: bytes("b"), value: bytes("c")))
        let text = try TransactionText(bytes("if a b\nrename a c\ndelete-range d e"), database: database)
        #expect(text.transaction.guards == [KeyGuard(bytes("{db1}a"), .equal(bytes("b")))])
        #expect(text.transaction.steps[0] == KeyStep(bytes("{db1}a"), .rename(to: bytes("{db1}c"), replaces: true)))
        #expect(text.transaction.steps[1].key == bytes("{db1}"))
    }

    @Test func importAcceptsTheEmptyRedisKey() throws {
        var rest = bytes("key,value\n,1\n")
        var reader = RecordReader(TextLines { exchange(&rest, with: []) }, database: database)
        #expect(try reader.next()?.key == bytes("{db1}"))
    }
}
