/// The arguments of `XREAD` and `XREADGROUP`.
struct StreamRead {
    static let keys: CommandSpec.Keys = .custom { (try? StreamRead($0)).map { Array($0.keyPositions) } ?? [] }

    private(set) var limit: Int = .max
    private(set) var timeout: UInt64?
    private(set) var member: (group: [UInt8], consumer: [UInt8])?
    private(set) var acknowledges: Bool = true
    let streams: [(key: [UInt8], id: [UInt8])]
    private let keyPositions: Range<Int>

    init(_ arguments: [[UInt8]]) throws {
        var rest: ArraySlice<[UInt8]> = arguments[...]
        func next() throws -> [UInt8] {
            guard let word = rest.popFirst() else { throw ReplyError.syntax }
            return word
        }
        while case let option = try next(), !option.isKeyword("STREAMS") {
            if option.isKeyword("COUNT") {
                guard let count = Int64(decimal: try next()) else { throw ReplyError.notAnInteger }
                limit = count > 0 ? Int(count) : .max
            } else if option.isKeyword("BLOCK") {
                guard let time = Int64(decimal: try next()) else {
                    throw ReplyError("ERR timeout is not an integer or out of range")
                }
                guard time >= 0 else { throw ReplyError("ERR timeout is negative") }
                timeout = UInt64(time)
            } else if option.isKeyword("GROUP") {
                member = (try next(), try next())
            } else if option.isKeyword("NOACK") {
                acknowledges = false
            } else {
                throw ReplyError.syntax
            }
        }
        guard !rest.isEmpty, rest.count % 2 == 0 else {
            throw ReplyError("ERR Unbalanced list of streams: each key needs an ID")
        }
        keyPositions = rest.startIndex..<rest.startIndex + rest.count / 2
        streams = zip(rest, rest.suffix(rest.count / 2)).map { ($0, $1) }
    }
}
