internal import FlotillaCommandSupport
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
    /// Of a line in a sentence.
    private static let shownMax = 60

    package init(_ text: [UInt8]) throws(Mistake) {
        var splitter = LineSplitter(bytesMax: Limits.requestBytesMax)
        splitter.take(text)
        var number = 0
        while let line = splitter.next() ?? splitter.last() {
            number += 1
            guard case .whole(let bytes) = line else {
                throw Mistake(sentence: "line \(number) exceeds the maximum key and value size")
            }
            if bytes.isEmpty || bytes.first == UInt8(ascii: "#") { continue }
            guard let item = Self.read(bytes) else {
                let shown = String(
                    decoding: TerminalText.escape(Array(bytes.prefix(Self.shownMax))), as: UTF8.self)
                throw Mistake(sentence: "line \(number), \"\(shown)\", is not valid: \(Self.forms)")
            }
            switch item {
            case .condition(let condition): transaction.guards.append(condition)
            case .step(let step):
                if let listed = Self.listed(before: step, in: transaction) {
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
    private static func listed(before step: KeyStep, in transaction: KvTransaction) -> String? {
        switch step.action {
        case .deleteAll, .deleteRange: break
        default: return nil
        }
        let list = transaction.steps.first { earlier in
            guard case .list = earlier.action else { return false }
            return earlier.key.starts(with: step.key) || step.key.starts(with: earlier.key)
        }
        return list.map { String(decoding: TerminalText.escape($0.key), as: UTF8.self) }
    }

    private enum Item {
        case condition(KeyGuard)
        case step(KeyStep)
    }

    private static func read(_ line: [UInt8]) -> Item? {
        let space = UInt8(ascii: " ")
        /// The first words, and the rest of the line as the last of them.
        func words(_ count: Int) -> [[UInt8]]? {
            let words = line.split(separator: space, maxSplits: count, omittingEmptySubsequences: false)
            return words.count == count + 1 ? words.dropFirst().map(Array.init) : nil
        }
        func duration(_ word: [UInt8]) -> KeyLifetime? {
            // A lifetime of nothing would delete the key.
            GoDuration(argument: String(decoding: word, as: UTF8.self)).flatMap { duration in
                duration.value.milliseconds > 0 ? .lasts(duration.value.milliseconds) : nil
            }
        }
        func key() -> [UInt8]? { words(1).flatMap { $0[0].contains(space) ? nil : $0[0] } }
        func one(_ action: KeyAction) -> Item? { key().map { .step(KeyStep($0, action)) } }
        func two(_ action: ([UInt8]) -> KeyAction?) -> Item? {
            words(2).flatMap { words in action(words[1]).map { .step(KeyStep(words[0], $0)) } }
        }
        func condition(_ condition: KeyCondition) -> Item? { key().map { .condition(KeyGuard($0, condition)) } }
        switch String(decoding: line.prefix { $0 != space }, as: UTF8.self) {
        case "if": return words(2).map { .condition(KeyGuard($0[0], .equal($0[1]))) }
        case "if-absent": return condition(.absent)
        case "if-present": return condition(.present)
        case "if-version":
            return words(2).flatMap { words in
                UInt64(String(decoding: words[1], as: UTF8.self)).map { .condition(KeyGuard(words[0], .version($0))) }
            }
        case "list": return one(.list(from: [], limit: Limits.transactionKeysMax))
        case "delete-all": return one(.deleteAll(limit: Limits.transactionKeysMax))
        case "delete-range":
            return words(2).flatMap { ends in
                // With a space behind it, the end would be within the range.
                guard !ends[1].contains(space) else { return nil }
                let shared = Array(zip(ends[0], ends[1]).prefix { $0 == $1 }.map(\.0))
                return .step(
                    KeyStep(shared, .deleteRange(from: ends[0], to: ends[1], limit: Limits.transactionKeysMax)))
            }
        case "get": return one(.read)
        case "put": return two { .set(value: $0) }
        case "put-for":
            return words(3).flatMap { words in
                duration(words[0]).map { .step(KeyStep(words[1], .set(value: words[2], $0))) }
            }
        case "append": return two { .append($0) }
        case "add":
            return two { text in
                Int64(String(decoding: text, as: UTF8.self)).map { .add($0) }
                    ?? DecimalNumber(text).map { _ in .addDecimal(text) }
            }
        case "delete": return one(.delete())
        case "rename": return two { .rename(to: $0, replaces: true) }
        case "copy": return two { .copy(to: $0, replaces: true) }
        case "keep-for":
            return words(2).flatMap { words in duration(words[0]).map { .step(KeyStep(words[1], .limit($0))) } }
        case "keep": return one(.limit(.endless))
        default: return nil
        }
    }
}
