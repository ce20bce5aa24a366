package import FlotillaDataModel

/// Divides what comes in pieces into lines. A line feed ends one, a carriage return before it is a part of the end, and the
/// last line needs none.
package struct LineSplitter {
    package enum Line: Equatable {
        case whole([UInt8])
        /// Its bytes were thrown away.
        case tooLong
    }

    private let bytesMax: Int
    private var pending: [UInt8] = []
    /// Where the next line begins.
    private var start = 0
    /// No line feed is before it.
    private var searched = 0
    /// What comes is the rest of a line that is too long.
    private var isTooLong = false

    /// - Parameter bytesMax: of a line, so that one without an end doesn't fill the memory.
    package init(bytesMax: Int) { self.bytesMax = bytesMax }

    package mutating func take(_ piece: [UInt8]) {
        pending.removeFirst(start)
        searched -= start
        start = 0
        pending += piece
    }

    /// The next line that has come whole.
    package mutating func next() -> Line? {
        guard let end = pending[searched...].firstIndex(of: 10) else {
            searched = pending.count
            if pending.count - start > bytesMax {
                isTooLong = true
                start = pending.count
            }
            return nil
        }
        return line(until: end)
    }

    /// What was begun and not ended, once nothing more comes.
    package mutating func last() -> Line? {
        start < pending.count || isTooLong ? line(until: pending.count) : nil
    }

    private mutating func line(until end: Int) -> Line {
        defer {
            start = min(end + 1, pending.count)
            searched = start
            isTooLong = false
        }
        guard !isTooLong, end - start <= bytesMax else { return .tooLong }
        var bytes = pending[start..<end]
        if bytes.last == 13 { bytes.removeLast() }
        return .whole(Array(bytes))
    }
}

/// What a line of `kv batch` asks for.
package enum BatchOperation: Equatable, Sendable {
    case get([UInt8])
    case put([UInt8], [UInt8])
    case append([UInt8], [UInt8])
    case delete([UInt8])
    case compareAndSet([UInt8], expected: [UInt8], value: [UInt8])

    var key: [UInt8] {
        switch self {
        case .get(let key), .put(let key, _), .append(let key, _), .delete(let key), .compareAndSet(let key, _, _): key
        }
    }

    /// Why a line asks for nothing.
    package struct Mistake: Error, Equatable, Sendable {
        package var sentence: String
    }

    private static let forms =
        "lines are get KEY, put KEY VALUE, append KEY VALUE, delete KEY, or cas KEY EXPECTED VALUE"

    /// Returns `nil` for a blank line or a comment.
    package init?(_ bytes: [UInt8], isQuoted: Bool = false, database: RedisDatabase = .keyspace) throws(Mistake) {
        guard var line = InputLine(bytes, isQuoted: isQuoted, database: database) else { return nil }
        do throws(InputLine.Failure) { self = try line.parse(Self.parse) } catch {
            throw Mistake(sentence: "\"\(line.excerpt)\" is not a valid operation; \(error.message(usage: Self.forms))")
        }
    }

    private static func parse(_ line: inout InputLine) throws(InputLine.Failure) -> BatchOperation {
        switch line.name {
        case "get": return .get(try line.key())
        case "put": return .put(try line.key(), try line.value())
        case "append": return .append(try line.key(), try line.value())
        case "delete": return .delete(try line.key())
        case "cas": return .compareAndSet(try line.key(), expected: try line.word(), value: try line.value())
        default: throw .malformed
        }
    }
}
