import FlotillaDataModel
import FlotillaRESP
import Keyspace
import Testing

@Suite struct ConversationTests {
    private func conversation(password: String? = nil) -> Conversation {
        Conversation(id: 7, password: password.map(bytes))
    }

    /// What is answered at once; `nil`: something else becomes of it.
    private func say(_ conversation: inout Conversation, _ line: String) -> RESPValue? {
        guard case .say(let answer) = conversation.hear(line.split(separator: " ").map { Array($0.utf8) }).turn else {
            return nil
        }
        return answer
    }

    private func take(_ conversation: inout Conversation, _ line: String) -> (KvTransaction, Conversation.Reading)? {
        let turn = conversation.hear(line.split(separator: " ").map { Array($0.utf8) }).turn
        guard case .take(let transaction, _, let reading) = turn else { return nil }
        return KvTransaction(transaction).map { ($0, reading) }
    }

    @Test func setKnowsAllItsOptions() throws {
        var said = conversation()
        func action(_ line: String) throws -> KeyAction {
            try #require(take(&said, line)).0.steps.last?.action ?? .read
        }
        #expect(try action("SET k v") == .set(value: bytes("v")))
        #expect(try action("set k v nx ex 5") == .set(value: bytes("v"), if: .absent, .lasts(5_000)))
        #expect(try action("SET k v PXAT 99 XX") == .set(value: bytes("v"), if: .present, .until(99)))
        #expect(try action("SET k v KEEPTTL IFEQ w") == .set(value: bytes("v"), if: .equal(bytes("w")), .kept))
        #expect(try action("SET k v EX 5 EX 6 NX NX") == .set(value: bytes("v"), if: .absent, .lasts(6_000)))
        for line in ["SET k v NX XX", "SET k v EX 1 PX 1", "SET k v KEEPTTL EX 1", "SET k v EX", "SET k v WHAT"] {
            #expect(say(&said, line) == .error("ERR syntax error"), "\(line)")
        }
        #expect(say(&said, "SET k v EX 0") == .error("ERR invalid expire time in 'set' command"))
        #expect(say(&said, "SET k v EX 9223372036854775807") == .error("ERR invalid expire time in 'set' command"))
        #expect(say(&said, "SET k v EX 1.5") == .error("ERR value is not an integer or out of range"))
    }

    @Test func keysOfTwoSlotsAreNotTakenTogether() {
        var said = conversation()
        #expect(say(&said, "MGET a b") == .error("CROSSSLOT Keys in request don't hash to the same slot"))
        #expect(say(&said, "RENAME a b") == .error("CROSSSLOT Keys in request don't hash to the same slot"))
        #expect(take(&said, "MGET {x}a {x}b") != nil)
    }

    @Test func aTransactionIsOneAndItsAnswersAreApart() throws {
        var said = conversation()
        #expect(say(&said, "MULTI") == .ok)
        for line in ["SET {x}a 1", "INCR {x}a", "PING", "SET {x}a", "MGET {x}a {x}b"] {
            let answer = say(&said, line)
            #expect(line == "SET {x}a" ? answer != .text("QUEUED") : answer == .text("QUEUED"), "\(line)")
        }
        #expect(say(&said, "EXEC") == .error("EXECABORT Transaction discarded because of previous errors."))

        _ = say(&said, "MULTI")
        for line in ["SET {x}a 1", "INCR {x}a", "PING", "INCRBY {x}a x", "MGET {x}a {x}b"] { _ = say(&said, line) }
        let (transaction, reading) = try #require(take(&said, "EXEC"))
        #expect(transaction.steps.count == 4 && !transaction.isAllOrNothing)
        let outcome = CommandOutcome([.done(true), .number(2), .value(bytes("2"), end: nil), .absent], time: 0)
        let error = RESPValue.error("ERR value is not an integer or out of range")
        #expect(
            reading(outcome) == .array([.ok, .integer(2), .text("PONG"), error, .array([.string("2"), .null])]))
        #expect(say(&said, "EXEC") == .error("ERR EXEC without MULTI"))
    }

    @Test func whatIsWatchedGuardsTheNextTransactionAlone() throws {
        var said = conversation()
        guard case .watch(let watched) = said.hear([bytes("WATCH"), bytes("k")]).turn else {
            Issue.record("WATCH looks at nothing")
            return
        }
        _ = said.watches(watched, CommandOutcome([.value(bytes("v"), end: 9)], time: 0))
        _ = say(&said, "MULTI")
        _ = say(&said, "SET k w")
        let (transaction, reading) = try #require(take(&said, "EXEC"))
        #expect(transaction.guards == [KeyGuard(bytes("k"), .unchanged(bytes("v"), end: 9))])
        #expect(reading(CommandOutcome([], time: 0)) == .nullArray)
        _ = say(&said, "MULTI")
        _ = say(&said, "SET k w")
        #expect(try #require(take(&said, "EXEC")).0.guards.isEmpty)
    }

    /// A value that was changed and changed back isn't the one that was watched.
    @Test func whatHasAVersionIsWatchedByIt() throws {
        var said = conversation()
        guard case .watch(let watched) = said.hear([bytes("WATCH"), bytes("k")]).turn else { return }
        _ = said.watches(watched, CommandOutcome([.value(bytes("v"), end: 9, version: 81)], time: 0))
        _ = say(&said, "MULTI")
        #expect(try #require(take(&said, "EXEC")).0.guards == [KeyGuard(bytes("k"), .version(81))])
    }

    @Test func aNumberIsForTheNextCommandAlone() throws {
        var said = conversation()
        let token = SessionToken.text([UInt8](repeating: 0xAB, count: 16), end: 99)
        func stamp(_ line: String) -> SessionStamp? {
            let turn = said.hear(line.split(separator: " ").map { Array($0.utf8) }).turn
            if case .take(_, let stamp, _) = turn { return stamp }
            return nil
        }
        #expect(stamp("INCR k") == nil)
        for line in ["GET k", "SET k", "NOSUCH", "PING", "MGET a b"] {
            #expect(stamp("FLOTILLA.SESSION \(token) 7") == nil && stamp(line) == nil)
            #expect(stamp("INCR k") == nil, "after \(line)")
        }
        for _ in 0..<2 { #expect(stamp("FLOTILLA.SESSION \(token) 7") == nil) }
        let expected = SessionStamp(
            token: [UInt8](repeating: 0xAB, count: 16), end: 99, sequence: 7, lowestUnanswered: 7)
        #expect(stamp("INCR k") == expected)
        #expect(stamp("INCR k") == nil)
        _ = stamp("FLOTILLA.SESSION \(token) 8 3")
        _ = stamp("MULTI")
        _ = stamp("INCR k")
        #expect(stamp("EXEC")?.lowestUnanswered == 3)
        #expect(stamp("INCR k") == nil)
        for line in ["\(token) 0", "\(token) 3 4", "\(token) x", "abc 1", "\(token)0x 1", "\(token) 3 2 1"] {
            guard case .error? = say(&said, "FLOTILLA.SESSION \(line)") else {
                Issue.record("\(line) was taken")
                continue
            }
        }
    }

    /// Where a node answers for all, its clients know nothing of slots.
    @Test func keysOfManySlotsAreAskedForApart() throws {
        var said = Conversation(id: 1, password: nil, isProxied: true)
        guard case .scatter(let parts, let reading) = said.hear(["MGET", "a", "b", "{a}2"].map(bytes)).turn else {
            Issue.record("MGET of two slots isn't scattered")
            return
        }
        #expect(parts.map(\.places).sorted { $0[0] < $1[0] } == [[0, 2], [1]])
        let answers = ["1", "2", "3"].map { CommandResult.value(bytes($0), end: nil) }
        #expect(reading(CommandOutcome(answers, time: 0)) == .array([.string("1"), .string("2"), .string("3")]))
        #expect(say(&said, "MSET a 1 b 2") == .error("CROSSSLOT Keys in request don't hash to the same slot"))
        #expect(say(&said, "MULTI") == .ok)
        #expect(say(&said, "MGET a b") == .error("CROSSSLOT Keys in request don't hash to the same slot"))
        #expect(say(&said, "EXEC") == .error("EXECABORT Transaction discarded because of previous errors."))
    }

    @Test func aPartWhoseOutcomeIsUnknownIsNotHiddenByOneThatWasRefused() {
        var said = Conversation(id: 1, password: nil, isProxied: true)
        guard case .scatter(let parts, _) = said.hear(["DEL", "a", "b", "c", "d", "e"].map(bytes)).turn else {
            Issue.record("DEL of five slots isn't scattered")
            return
        }
        var scatter = Scatter(parts)
        #expect(scatter.next() == .ask(0..<4))
        for (part, code) in [KvError.Code.unavailable, .outcomeUnknown, .unavailable].enumerated() {
            #expect(scatter.heard(.failure(KvError(code, "no")), of: part) == .wait)
        }
        let unknown = KvError(.outcomeUnknown, "no; others of these keys may have been written")
        #expect(scatter.heard(.success(CommandOutcome([.done(true)], time: 0)), of: 3) == .done(.failure(unknown)))
    }

    // MARK: - Bounds

    @Test func aTransactionHasFewQuestionsToTheNode() throws {
        var said = conversation()
        for line in ["MULTI", "GET k", "TIME"] { _ = say(&said, line) }
        #expect(try #require(take(&said, "EXEC")).1.questions == [1: .time])
        _ = say(&said, "MULTI")
        #expect((0..<65).count { _ in say(&said, "CLIENT LIST") == .text("QUEUED") } == 64)
        #expect(say(&said, "EXEC") == .error("EXECABORT Transaction discarded because of previous errors."))
    }

    @Test func aTransactionKeepsNoMoreThanIsCounted() {
        var said = conversation()
        let large = [UInt8](repeating: 65, count: Limits.valueBytesMax)
        _ = say(&said, "MULTI")
        for words in [[bytes("ECHO"), large], [bytes("EXPIRE"), bytes("k"), bytes("1"), large]] {
            guard case .say(.text("QUEUED")) = said.hear(words).turn else {
                Issue.record("\(words.count) words are refused")
                return
            }
        }
        #expect(said.heldBytes > large.count)
        _ = said.hear([bytes("ECHO"), large])
        #expect(say(&said, "EXEC") == .error("EXECABORT Transaction discarded because of previous errors."))
        #expect(said.heldBytes == 0)
    }

    /// Of several values none is written if one can't be.
    @Test func aValueThatIsTooLongIsRefusedBeforeAnythingIsDone() {
        var said = conversation()
        let words = ["MSET", "{x}a", "", "{x}b", "1"].map(bytes)
        for (extra, isTaken) in [(0, true), (1, false)] {
            var words = words
            words[2] = [UInt8](repeating: 65, count: Limits.valueBytesMax + extra)
            var isFound = false
            if case .take = said.hear(words).turn { isFound = true }
            #expect(isFound == isTaken, "\(words[2].count) bytes")
        }
    }

    @Test func namesAreShortAndPlainWhereverTheyAreGiven() {
        var said = conversation()
        let long = String(repeating: "n", count: 257)
        for name in [long, "a\nb", "ä"] {
            for command in [["CLIENT", "SETNAME"], ["CLIENT", "SETINFO", "LIB-NAME"], ["HELLO", "3", "SETNAME"]] {
                guard case .say(.error) = said.hear((command + [name]).map(bytes)).turn else {
                    Issue.record("\(command) takes \(name.count) letters")
                    continue
                }
            }
        }
        #expect(said.name.isEmpty && said.library.name.isEmpty)
        #expect(say(&said, "CLIENT SETNAME \(long.dropFirst())") == .ok)
    }

    /// Whatever a key's end is said to be.
    @Test func anyEndOfAKeyCanBeTold() throws {
        var said = conversation()
        for line in ["TTL k", "PTTL k", "EXPIRETIME k", "PEXPIRETIME k"] {
            let reading = try #require(take(&said, line)).1
            guard case .integer(let number) = reading(CommandOutcome([.value([], end: .max)], time: 0)) else {
                Issue.record("\(line) answers something else")
                return
            }
            #expect(number > 0)
        }
        let step = KeyStep(bytes("k"), .set(value: [], .until(.max)))
        #expect(KvTransaction([step]).flaw != nil)
    }

    @Test func withoutThePasswordNothingIsDone() {
        var said = conversation(password: "secret")
        #expect(say(&said, "GET k") == .error("NOAUTH Authentication required."))
        #expect(say(&said, "PING") == .error("NOAUTH Authentication required."))
        for line in ["AUTH secre", "AUTH secretsecret", "AUTH other secret"] {
            #expect(
                say(&said, line) == .error("WRONGPASS invalid username-password pair or user is disabled."), "\(line)")
        }
        #expect(say(&said, "AUTH secret") == .ok)
        #expect(take(&said, "GET k") != nil)
        #expect(say(&said, "RESET") == .text("RESET"))
        #expect(say(&said, "GET k") == .error("NOAUTH Authentication required."))
        guard case .map? = say(&said, "HELLO 3 AUTH default secret") else {
            Issue.record("HELLO doesn't authenticate")
            return
        }
        #expect(said.version == 3)
    }

    @Test func answersCanBeSwitchedOff() {
        var said = conversation()
        func isMuted(_ line: String) -> Bool { said.hear(line.split(separator: " ").map { Array($0.utf8) }).isMuted }
        #expect(!isMuted("PING"))
        _ = isMuted("CLIENT REPLY SKIP")
        #expect(isMuted("PING"))
        #expect(!isMuted("PING"))
        _ = isMuted("CLIENT REPLY SKIP")
        #expect(isMuted("NOSUCH"))
        #expect(!isMuted("PING"))
        _ = isMuted("CLIENT REPLY OFF")
        #expect(isMuted("PING"))
        #expect(isMuted("PING"))
        #expect(["SUBSCRIBE a", "PING", "UNSUBSCRIBE", "SUBSCRIBE"].map(isMuted) == [false, true, false, true])
        // It isn't for one command then.
        _ = isMuted("CLIENT REPLY SKIP")
        #expect(isMuted("PING"))
        #expect(isMuted("PING"))
        #expect(!isMuted("CLIENT REPLY ON"))
        #expect(!isMuted("PING"))
    }

    @Test func noReplyCanBeCached() {
        var said = conversation()
        func fails(_ line: String) -> Bool { if case .error? = say(&said, line) { true } else { false } }
        for options in ["ON OPTIN", "on noloop optin", "OFF"] {
            #expect(say(&said, "CLIENT TRACKING \(options)") == .ok)
        }
        for options in ["ON", "ON OPTOUT", "ON BCAST", "ON OPTIN BCAST", "ON REDIRECT 1", "OPTIN"] {
            #expect(fails("CLIENT TRACKING \(options)"))
        }
        // These are the two pipelines of valkey-go's DoCache.
        #expect(fails("CLIENT CACHING YES") && !said.takesGetsPlainly)
        #expect(["GET k", "GET k"].map(fails) == [true, false])
        let lines = ["CLIENT CACHING YES", "MULTI", "PTTL k", "GET k", "EXEC", "GET k"]
        #expect(lines.map(fails) == [true, false, true, true, true, false])
    }

    /// Somebody's web page may have a browser ask this port.
    @Test func aBrowserIsShownOut() {
        var said = conversation()
        guard case .end(nil) = said.hear([bytes("POST"), bytes("/"), bytes("HTTP/1.1")]).turn else {
            Issue.record("it goes on")
            return
        }
    }

    @Test func noDataMakesAnAnswerOfItsOwn() {
        var text: [UInt8] = []
        RESPValue.error("ERR unknown command 'a\r\n+OK'").encode(to: &text, version: 2)
        #expect(text == bytes("-ERR unknown command 'a  +OK'\r\n"))
    }

    @Test func aPatternMatchesAsInRedis() {
        func matches(_ pattern: String, _ text: String) -> Bool { Glob(bytes(pattern)).matches(bytes(text)) }
        for (pattern, text) in [
            ("*", ""), ("h?llo", "hello"), ("h[a-e]llo", "hello"), ("h[^e]llo", "hallo"), ("h*llo", "heeeello"),
            ("\\*", "*"),
            ("a*b*c", "aXbXbXc"), ("a[b", "ab"),
        ] {
            #expect(matches(pattern, text), "\(pattern) \(text)")
        }
        for (pattern, text) in [("h?llo", "hllo"), ("h[^e]llo", "hello"), ("\\*", "a"), ("a*b", "aXc"), ("", "a")] {
            #expect(!matches(pattern, text), "\(pattern) \(text)")
        }
        let stars = String(repeating: "*a", count: 30)
        #expect(!matches(stars + "b", String(repeating: "a", count: 60)))
    }

    /// Clients take "no slots" for the whole truth, and "down" for a reason to ask another node.
    /// What is short to say and long to do would hold up everybody on the event loop.
    @Test func nobodyIsKeptBusyByLongLists() throws {
        let stars = Glob(bytes(String(repeating: "*", count: 100_000) + "b"))
        #expect(stars.matches(bytes("aab")) && !stars.matches(bytes("aba")))
        #expect(Glob(bytes("\\**b")).matches(bytes("*ab")) && !Glob(bytes("\\**b")).matches(bytes("ab")))
        var said = conversation()
        for line in ["KEYS", "SCAN 0 MATCH", "CONFIG GET", "COMMAND LIST FILTERBY PATTERN"] {
            let answer = say(&said, "\(line) \(String(repeating: "a", count: 1_025))")
            #expect(answer == .error("ERR a pattern has at most 1024 bytes"), "\(line)")
        }
        let names = String(repeating: " client", count: 513)
        #expect(say(&said, "COMMAND INFO\(names)") == .error("ERR at most 512 command names are allowed"))
        let keys = (0...1_024).map { " {t}\($0)" }.joined()
        #expect(say(&said, "WATCH\(keys)") == .error("ERR WATCH limit exceeded; all keys were unwatched"))
    }

    @Test func whoKnowsOfNobodyDoesNotSayThatThereAreNoSlots() {
        let unknown = ClusterPicture.Group(nodes: [], slots: [0...16383], epoch: 0, isLed: false)
        let answer = ClusterPicture(groups: [unknown], ownID: "", epoch: 1).answer(to: .slots)
        #expect(answer == .error("CLUSTERDOWN no known node serves any slot"))
    }

    @Test func theClusterIsDescribedByItsMap() {
        var map = ShardMap(
            number: 3, clusterID: [UInt8](repeating: 1, count: 16),
            groups: [1: ShardMap.Group(addresses: ["a:1"]), 2: ShardMap.Group(addresses: ["b:1"])],
            shards: [1, 1, 2, 1].map { ShardMap.Row(gid: $0, epoch: 1) })
        #expect(ClusterPicture.slots(of: 1, in: map) == [0...8191, 12288...16383])
        #expect(ClusterPicture.slots(of: 2, in: map) == [8192...12287])
        map.shards = (0..<7).map { _ in ShardMap.Row(gid: 1, epoch: 1) }
        #expect(ClusterPicture.slots(of: 1, in: map) == [0...16383])
        for count in [1, 3, 7, 64, 1_000, 1_024] {
            map.shards = (0..<count).map { ShardMap.Row(gid: $0 == count / 2 ? 2 : 1, epoch: 1) }
            for slot in ClusterPicture.slots(of: 2, in: map).joined() {
                #expect(slot * count / Limits.slotCount == count / 2)
            }
        }
    }

    // MARK: - SLOWLOG

    @Test func theSlowLogHoldsLittleOfLongCommands() {
        var log = SlowLog()
        let client = (address: "h:1", name: bytes("me"))
        log.note([.string("get")], microseconds: SlowLog.microsecondsMin - 1, time: 1, client: client)
        #expect(log.answer(.length) == .integer(0))
        for number in 0..<200 {
            log.note([.string("set"), .string("\(number)")], microseconds: 20_000, time: 7, client: client)
        }
        log.note(
            SlowLog.shorten([[UInt8](repeating: 65, count: 130)] + (0..<40).map { bytes("\($0)") }),
            microseconds: 10_000, time: 8,
            client: client)
        #expect(log.answer(.length) == .integer(128))
        guard case .array(let entries) = log.answer(.get(2)), case .array(let newest) = entries[0],
            case .array(let words) = newest[3]
        else {
            Issue.record("no entries")
            return
        }
        #expect(entries.count == 2 && newest.count == 6)
        #expect(newest[0] == .integer(200) && newest[1] == .integer(8) && newest[2] == .integer(10_000))
        #expect(words.count == 32 && words.last == .string("... (10 more arguments)"))
        #expect(words[0] == .bytes([UInt8](repeating: 65, count: 128) + bytes("... (2 more bytes)")))
        #expect(newest[4] == .string("h:1") && newest[5] == .string("me"))
        #expect(log.answer(.reset) == .ok && log.answer(.get(nil)) == .array([]))
    }
}
