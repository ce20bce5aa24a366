internal import FlotillaCommandSupport
package import FlotillaDataModel
internal import FlotillaSystem
package import Keyspace

/// What standard input of `kv txn` asks for: conditions and steps, one a line.
package struct TransactionText {
    package private(set) var transaction = KvTransaction([], isAllOrNothing: true)
    /// The line of each step, from 1.
    package private(set) var lines: [Int] = []

    /// Why it asks for nothing.
    package struct Mistake: Error, Equatable, Sendable {
        package var sentence: String
    }

    private static let forms = """
        conditions are if KEY VALUE, if-absent KEY, if-present KEY, if-version KEY VERSION; steps are get KEY, put KEY VALUE, \
        put-for DURATION KEY VALUE, append KEY VALUE, add KEY NUMBER, delete KEY, rename KEY OTHER, copy KEY OTHER, \
        keep-for DURATION KEY, keep KEY, list PREFIX, delete-all PREFIX, delete-range FIRST END
        """

    package init(_ text: [UInt8], isQuoted: Bool = false, database: RedisDatabase = .keyspace) throws(Mistake) {
        var splitter = LineSplitter(bytesMax: Limits.requestBytesMax)
        splitter.take(text)
        var number = 0
        while let line = splitter.next() ?? splitter.last() {
            number += 1
            guard case .whole(let bytes) = line else {
                throw Mistake(sentence: "line \(number) exceeds the maximum key and value size")
            }
            guard var input = InputLine(bytes, isQuoted: isQuoted, database: database) else { continue }
            let item: Item
            do throws(InputLine.Failure) { item = try input.parse(Self.parse) } catch {
                throw Mistake(
                    sentence: "line \(number), \"\(input.excerpt)\", is not valid: \(error.message(usage: Self.forms))")
            }
            switch item {
            case .condition(let condition): transaction.guards.append(condition)
            case .step(let step):
                if let listed = Self.listed(before: step, in: transaction) {
                    let listed = String(decoding: TerminalText.escape(database.clientKey(listed)), as: UTF8.self)
                    throw Mistake(
                        sentence:
                            """
                            line \(number) would delete keys that "list \(listed)" may not have shown, because \
                            list returns one page; delete the listed keys by name with if-version, or use \
                            delete-all alone
                            """
                    )
                }
                transaction.steps.append(step)
                lines.append(number)
            }
        }
        guard !transaction.steps.isEmpty else {
            throw Mistake(sentence: "there is no step on standard input; \(Self.forms)")
        }
    }

    /// The prefix of a list that a step seems to empty.
    private static func listed(before step: KeyStep, in transaction: KvTransaction) -> [UInt8]? {
        switch step.action {
        case .deleteAll, .deleteRange: break
        default: return nil
        }
        let list = transaction.steps.first { earlier in
            guard case .list = earlier.action else { return false }
            return earlier.key.starts(with: step.key) || step.key.starts(with: earlier.key)
        }
        return list?.key
    }

    private enum Item {
        case condition(KeyGuard)
        case step(KeyStep)
    }

    private static func parse(_ line: inout InputLine) throws(InputLine.Failure) -> Item {
        switch line.name {
        case "if": return .condition(KeyGuard(try line.key(), .equal(try line.value())))
        case "if-absent": return .condition(KeyGuard(try line.key(), .absent))
        case "if-present": return .condition(KeyGuard(try line.key(), .present))
        case "if-version":
            let key: [UInt8] = try line.key()
            guard let version = UInt64(try line.text()) else { throw .malformed }
            return .condition(KeyGuard(key, .version(version)))
        default: return .step(try step(&line))
        }
    }

    private static func step(_ line: inout InputLine) throws(InputLine.Failure) -> KeyStep {
        let limit: Int = Limits.transactionKeysMax
        switch line.name {
        case "get": return KeyStep(try line.key(), .read)
        case "put": return KeyStep(try line.key(), .set(value: try line.value()))
        case "append": return KeyStep(try line.key(), .append(try line.value()))
        case "delete": return KeyStep(try line.key(), .delete())
        case "rename": return KeyStep(try line.key(), .rename(to: try line.key(takesRest: true), replaces: true))
        case "copy": return KeyStep(try line.key(), .copy(to: try line.key(takesRest: true), replaces: true))
        case "keep": return KeyStep(try line.key(), .limit(.endless))
        case "list": return KeyStep(try line.key(), .list(from: [], limit: limit))
        case "delete-all": return KeyStep(try line.key(), .deleteAll(limit: limit))
        case "delete-range":
            let (start, end): ([UInt8], [UInt8]) = (try line.key(), try line.key())
            return KeyStep(
                zip(start, end).prefix { $0 == $1 }.map { $0.0 }, .deleteRange(from: start, to: end, limit: limit))
        case "add":
            let (key, amount): ([UInt8], String) = (try line.key(), try line.text())
            if let integer = Int64(amount) { return KeyStep(key, .add(integer)) }
            guard DecimalNumber(Array(amount.utf8)) != nil else { throw .malformed }
            return KeyStep(key, .addDecimal(Array(amount.utf8)))
        case "put-for", "keep-for":
            // A TTL of 0 would delete the key.
            guard let ttl = GoDuration(argument: try line.text())?.value.milliseconds, ttl > 0 else { throw .malformed }
            if line.name == "keep-for" { return KeyStep(try line.key(takesRest: true), .limit(.lasts(ttl))) }
            return KeyStep(try line.key(), .set(value: try line.value(), .lasts(ttl)))
        default: throw .malformed
        }
    }
}
