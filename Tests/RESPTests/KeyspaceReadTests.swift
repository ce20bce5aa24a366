import FlotillaAuth
import FlotillaDataModel
import FlotillaRESP
import FlotillaRedisFuzz
import Keyspace
import Testing

/// Commands of a standalone database that read keys which they do not name.
@Suite struct KeyspaceReadTests {
    private let database: MemoryDatabase = MemoryDatabase()

    /// Returns the last reply.
    private func multi(_ lines: String...) -> RESPValue {
        for line in ["MULTI"] + lines { database.send(line) }
        return database.send("EXEC").elements.last ?? .null
    }

    private func transaction(_ line: String) throws -> Transaction {
        let words = line.split(separator: " ").map { String($0) }
        let spec = try #require(CommandSpec.named(words[0]))
        return Transaction([TypedCommand(spec, words.dropFirst().map(bytes), keyPrefixLength: 5)])
    }

    @Test func aTransactionSeesItsOwnWritesAndOnlyLiveKeysOfItsDatabase() {
        for line in ["SELECT 10", "SET other 1", "SELECT 1", "MSET a 1 c 1", "SET brief 1 PX 5"] { database.send(line) }
        database.rows.now += 5
        #expect(
            multi("DEL a", "SADD b 1", "SET d 1", "DEL d", "GET e", "KEYS *") == .array([.string("b"), .string("c")]))
        #expect(
            multi("DEL c", "SADD c 1", "DEL b", "SCAN 0 TYPE set") == .array([.string("0"), .array([.string("c")])]))
        #expect(multi("SET brief 1", "DBSIZE") == .integer(2))
    }

    @Test func aCursorContinuesInTheNextTransactionAndAnUnknownOneStartsAgain() throws {
        database.send("MSET a 1 b 1 d 1")
        let first = multi("SCAN 12345 COUNT 2").elements
        #expect(first.last == .array([.string("a"), .string("b")]))
        let cursor = String(decoding: try #require(first.first).bulk, as: UTF8.self)
        let rest = multi("DEL b", "MSET aa 1 c 1", "SCAN \(cursor) COUNT 2")
        #expect(rest == .array([.string("0"), .array([.string("c"), .string("d")])]))
    }

    @Test(arguments: [
        "flotilla.dbsize {db0}", "flotilla.scan {db0} - 9 *", "flotilla.sort_ro 2 {db0}l {db0} {db0}l GET *",
    ])
    func theyAreChargedAndNeedVersion4(line: String) throws {
        for line in ["SETRANGE a 100000 x", "RENAME a 1", "RPUSH l 1"] { database.send(line) }
        let read = try transaction(line)
        #expect(try read.execute(on: database.rows, version: 2, isLogged: true).cost > 100_000)
        #expect(read.versionError(at: .v3)?.message.contains("flotilla.") == false && read.versionError(at: .v4) == nil)
    }

    /// The first is an entry of version 3. The others do not declare their keys as the Redis API does.
    @Test(arguments: [
        "sort {db0}l BY w*", "flotilla.sort_ro 1 {db0}l {db0}l GET *", "flotilla.sort 2 {db0}l {db0} {db0}l GET *",
        "flotilla.sort_ro 2 {db0}t {db0}l {db0}l STORE {db0}t", "flotilla.sort_ro 2 plain plain plain GET *",
    ]) func undeclaredPatternsReturnAnError(line: String) throws {
        let outcome = try transaction(line).execute(on: database.rows, version: 2, isLogged: true).outcome
        #expect("\(outcome.answers[0].reply)".contains("ERR"))
    }

    @Test func theMonitorPermissionCountsWholeDatabasesAndReadsNoKeys() throws {
        let users = ["admin", "monitor"].map { AuthChange.addUser($0, nil, roles: [$0], SessionMask(high: 1, low: 1)) }
        let policy = try (users + [.setEnabled(true)]).reduce(AuthPolicy()) { try $0.applying($1) }
        database.conversation.login.update(
            Authorizer(policy, isConfirmed: true, listener: .init(requiresTLS: true, allowsAnonymous: false)))
        database.conversation.login.connect(as: .client("monitor"))
        #expect(multi("DBSIZE") == .integer(0))
        database.send("MULTI")
        for line in ["KEYS *", "SCAN 0"] { #expect("\(database.send(line))".contains("NOPERM")) }
        #expect(try !transaction("flotilla.dbsize {db0}a").commands[0].countsDatabase)
    }
}
