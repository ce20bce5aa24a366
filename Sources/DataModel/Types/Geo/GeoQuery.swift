/// The arguments of `GEOSEARCH`, `GEORADIUS` and their variants.
struct GeoQuery {
    enum Syntax { case search, radius, radiusByMember }

    let source: SortedSetValue
    private(set) var destination: [UInt8]?
    private(set) var storesDistances: Bool = false
    private(set) var metersPerUnit: Double = 1
    /// `nil` leaves the matches in the order of their scores.
    private(set) var isDescending: Bool?
    private(set) var limit: Int?
    /// `ANY`: the search ends after `limit` matches.
    private(set) var acceptsAny: Bool = false
    private(set) var (withDistance, withHash, withCoordinates): (Bool, Bool, Bool) = (false, false, false)
    private var center: GeoPoint?
    private var shape: GeoArea.Shape?
    private var keywords: Set<String> = []

    /// It may be `nil` only if the source does not exist.
    var area: GeoArea? { if let center, let shape { GeoArea(center: center, shape: shape) } else { nil } }
    var hasDetails: Bool { withDistance || withHash || withCoordinates }

    init(_ call: Call, _ syntax: Syntax) throws {
        if syntax == .search, call.spec.effect == .store { destination = try call.next() }
        source = try call.open()
        if syntax != .search {
            center = try syntax == .radius ? GeoPoint(parsing: call) : position(of: call.next())
            if center == nil { _ = try call.take(2) } else { try parseCircle(call) }
        }
        while call.remaining > 0 { try parseOption(call, syntax) }
        if destination != nil, hasDetails {
            let subject = syntax == .search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            throw ReplyError("ERR \(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        if syntax == .search {
            try requireOne(of: ["FROMMEMBER", "FROMLONLAT"], joinedBy: " or ", call)
            try requireOne(of: ["BYRADIUS", "BYBOX"], joinedBy: " and ", call)
        }
        if acceptsAny, limit == nil { throw ReplyError("ERR the ANY argument requires COUNT argument") }
        if limit != nil, !acceptsAny, isDescending == nil { isDescending = false }
    }

    /// Returns the unit's length in meters.
    static func parseUnit(_ call: Call) throws -> Double {
        switch try call.keyword() {
        case "M": 1
        case "KM": 1_000
        case "FT": 0.3048
        case "MI": 1_609.34
        default: throw ReplyError("ERR unsupported unit provided. please use M, KM, FT, MI")
        }
    }

    private mutating func parseOption(_ call: Call, _ syntax: Syntax) throws {
        let (keyword, mayStore) = (try call.keyword(), call.spec.effect == .store)
        keywords.insert(keyword)
        switch (keyword, syntax) {
        case ("WITHDIST", _): withDistance = true
        case ("WITHHASH", _): withHash = true
        case ("WITHCOORD", _): withCoordinates = true
        case ("ANY", _): acceptsAny = true
        case ("ASC", _), ("DESC", _): isDescending = keyword == "DESC"
        case ("COUNT", _):
            guard case let count = try call.integer(), count > 0 else { throw ReplyError("ERR COUNT must be > 0") }
            limit = count
        case ("FROMMEMBER", .search): center = try position(of: call.next())
        case ("FROMLONLAT", .search): center = try GeoPoint(parsing: call)
        case ("BYRADIUS", .search): try parseCircle(call)
        case ("BYBOX", .search): try parseBox(call)
        case ("STOREDIST", .search) where mayStore: storesDistances = true
        case ("STORE", _), ("STOREDIST", _):
            guard mayStore, syntax != .search else { throw ReplyError.syntax }
            (destination, storesDistances) = (try call.next(), keyword == "STOREDIST")
        default: throw ReplyError.syntax
        }
    }

    private func requireOne(of options: [String], joinedBy separator: String, _ call: Call) throws {
        if keywords.isSuperset(of: options) { throw ReplyError.syntax }
        guard keywords.isDisjoint(with: options) else { return }
        throw ReplyError(
            "ERR exactly one of \(options.joined(separator: separator)) can be specified for \(call.spec.name)")
    }

    private func position(of member: [UInt8]) throws -> GeoPoint? {
        guard source.exists else { return nil }
        guard let score = try source.score(of: member) else {
            throw ReplyError("ERR could not decode requested zset member")
        }
        return GeoPoint(score: score)
    }

    private mutating func parseCircle(_ call: Call) throws {
        let radius = try call.double(or: ReplyError("ERR need numeric radius"))
        guard radius >= 0 else { throw ReplyError("ERR radius cannot be negative") }
        metersPerUnit = try Self.parseUnit(call)
        shape = .circle(radius: radius * metersPerUnit)
    }

    private mutating func parseBox(_ call: Call) throws {
        let width = try call.double(or: ReplyError("ERR need numeric width"))
        let height = try call.double(or: ReplyError("ERR need numeric height"))
        guard width >= 0, height >= 0 else { throw ReplyError("ERR height or width cannot be negative") }
        metersPerUnit = try Self.parseUnit(call)
        shape = .box(width: width * metersPerUnit, height: height * metersPerUnit)
    }
}
