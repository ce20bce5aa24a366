/// A coordinate's range, `-limit...limit` degrees, divided into 2^26 cells.
struct GeoAxis {
    static let bits: Int = 26
    static let longitude: GeoAxis = GeoAxis(limit: 180)
    /// The range of the Web Mercator projection (EPSG:3857).
    static let latitude: GeoAxis = GeoAxis(limit: 85.051_128_78)
    private static let cellCount: Double = Double(1 << bits)

    let limit: Double

    func clamp(_ degrees: Double) -> Double { max(-limit, min(limit, degrees)) }

    /// As in Redis, the upper limit has a cell of its own, number 2^26.
    func cell(of degrees: Double) -> UInt64 { UInt64((clamp(degrees) + limit) / (2 * limit) * Self.cellCount) }

    func center(of cell: UInt64) -> Double {
        func edge(_ cell: UInt64) -> Double { Double(cell) / Self.cellCount * (2 * limit) - limit }
        return clamp((edge(cell) + edge(cell + 1)) / 2)
    }
}

/// A position in degrees. Its score in a sorted set is the one that Redis 7.0 stores, so imported sets work unchanged.
struct GeoPoint {
    /// In meters. It is the value that Redis uses.
    static let earthRadius: Double = 6_372_797.560_856
    static let radiansPerDegree: Double = .pi / 180
    /// The charge for decoding a score and computing its distance, in bytes of work.
    static let cost: Int = 64
    private static let geohashDigits: [UInt8] = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)

    var longitude: Double
    let latitude: Double

    init(parsing call: Call) throws {
        (longitude, latitude) = (try call.double(), try call.double())
        guard longitude.magnitude <= GeoAxis.longitude.limit, latitude.magnitude <= GeoAxis.latitude.limit else {
            throw ReplyError(
                "ERR invalid longitude,latitude pair \(longitude.text(decimals: 6)),\(latitude.text(decimals: 6))")
        }
    }

    /// `ZADD` can store any score. One outside the range of `UInt64` counts as 0.
    init(score: Double) {
        let code = (0..<0x1p64).contains(score) ? UInt64(score) : 0
        func evenBits(_ code: UInt64) -> UInt64 { (0..<32).reduce(0) { $0 | (code >> (2 * $1) & 1) << $1 } }
        longitude = GeoAxis.longitude.center(of: evenBits(code >> 1))
        latitude = GeoAxis.latitude.center(of: evenBits(code))
    }

    /// The Morton code of a cell: the column in the odd bits, and the row in the even bits.
    static func code(column: UInt64, row: UInt64) -> UInt64 {
        func spread(_ cell: UInt64) -> UInt64 { (0...GeoAxis.bits).reduce(0) { $0 | (cell >> $1 & 1) << (2 * $1) } }
        return spread(column) << 1 | spread(row)
    }

    private func code(latitudes: GeoAxis) -> UInt64 {
        Self.code(column: GeoAxis.longitude.cell(of: longitude), row: latitudes.cell(of: latitude))
    }

    var score: Double { Double(code(latitudes: .latitude)) }
    var reply: Reply { .array([.double(longitude), .double(latitude)]) }

    /// Ten digits of the standard geohash, padded to eleven.
    var geohash: [UInt8] {
        let code = code(latitudes: GeoAxis(limit: 90))
        return (1...10).map { Self.geohashDigits[Int(code >> (2 * GeoAxis.bits - 5 * $0) & 31)] } + "0".utf8
    }

    func northSouthDistance(to other: GeoPoint) -> Double {
        Self.earthRadius * Self.angle(from: latitude, to: other.latitude).magnitude
    }

    /// The great-circle distance in meters, by the haversine formula.
    func distance(to other: GeoPoint) -> Double {
        guard longitude != other.longitude else { return northSouthDistance(to: other) }
        let north = Trigonometry.sine(Self.angle(from: latitude, to: other.latitude) / 2)
        let east = Trigonometry.sine(Self.angle(from: longitude, to: other.longitude) / 2)
        let haversine = north * north + Self.scale(at: latitude) * Self.scale(at: other.latitude) * east * east
        return 2 * Self.earthRadius * Trigonometry.arcsine(haversine.squareRoot())
    }

    /// The length of a parallel relative to the equator.
    static func scale(at latitude: Double) -> Double { Trigonometry.cosine(latitude * radiansPerDegree) }

    private static func angle(from start: Double, to end: Double) -> Double {
        end * radiansPerDegree - start * radiansPerDegree
    }
}

extension Double {
    /// Fixed-point notation, or the shortest form for a very large number.
    func text(decimals: Int) -> String {
        let scale = (0..<decimals).reduce(1) { power, _ in 10 * power }
        guard case let scaled = magnitude * Double(scale) + 0.5, scaled < 0x1p53 else { return replyText }
        let (whole, fraction) = Int(scaled).quotientAndRemainder(dividingBy: scale)
        return "\(self < 0 ? "-" : "")\(whole).\(String(scale + fraction).dropFirst())"
    }
}
