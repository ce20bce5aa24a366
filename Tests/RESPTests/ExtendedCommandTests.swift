import FlotillaDataModel
import FlotillaRESP
import FlotillaRedisFuzz
import FlotillaTestTraits
import Foundation
import Testing

extension RESPValue {
    var elements: [RESPValue] { if case .array(let items) = self { items } else { [] } }
    var bulk: [UInt8] { if case .bytes(let bytes) = self { bytes } else { [] } }
}

/// Geo, HyperLogLog, `LCS` and `MEMORY USAGE`. `redis_extended_checks.py` compares their replies with those of Redis.
@Suite struct ExtendedCommandTests {
    private let database: MemoryDatabase = MemoryDatabase()

    @Test func trigonometryAgreesWithTheHost() {
        for step in 0...2_000 {
            let (angle, value) = (Double(step - 1_000) / 1_000 * .pi, Double(step) / 2_000)
            #expect(abs(Trigonometry.sine(angle) - sin(angle)) < 1e-15)
            #expect(abs(Trigonometry.cosine(angle) - cos(angle)) < 1e-15)
            #expect(abs(Trigonometry.arcsine(value) - asin(value)) < 1e-15)
        }
    }

    @Test func aSearchFindsEveryPointAlsoAcrossThePolesAndTheAntimeridian() {
        var random = SeededRandom(1)
        func degrees(_ limit: Double) -> Double {
            max(-limit, min(limit, .random(in: -1.1 * limit...1.1 * limit, using: &random)))
        }
        let points = (0..<200).map { number -> (east: Double, north: Double) in
            let (longitude, latitude) = (degrees(180), degrees(85.051_128_78))
            database.send("GEOADD g \(longitude) \(latitude) \(number)")
            return (longitude * .pi / 180, latitude * .pi / 180)
        }
        func arc(_ north: Double, _ other: Double, east: Double) -> Double {
            acos(max(-1, min(1, sin(north) * sin(other) + cos(north) * cos(other) * cos(east))))
        }
        for (number, center) in points.enumerated() {
            let reach = exp(Double.random(in: -4...1.3, using: &random))
            let (meters, search) = (reach * 6_372_797.560_856, "GEOSEARCH g FROMMEMBER \(number)")
            let inCircle = points.count { arc(center.north, $0.north, east: $0.east - center.east) <= reach }
            let inBox = points.count {
                abs($0.north - center.north) <= reach / 2
                    && arc($0.north, $0.north, east: $0.east - center.east) <= reach
            }
            #expect(database.send("\(search) BYRADIUS \(meters) m").elements.count == inCircle)
            #expect(database.send("\(search) BYBOX \(2 * meters) \(meters) m").elements.count == inBox)
            #expect(database.send("\(search) BYRADIUS \(meters) m COUNT 3 ANY").elements.count == min(3, inCircle))
        }
    }

    @Test func aRadiusQueryIsLoggedOnlyIfItStores() {
        for (options, isRead) in [("", true), (" STORE t", false)] {
            let words = "GEORADIUS g 0 0 1 m\(options)".split(separator: " ").map { Array($0.utf8) }
            guard case .take(let transaction, _, _) = database.conversation.hear(words).turn else {
                Issue.record("no transaction")
                continue
            }
            #expect(transaction.isRead == isRead)
        }
    }

    @Test(.optimizedOnly) func longestCommonSubsequencesAreLimitedAloneAndTogether() {
        database.send("MSET a", [Array(repeating: 1, count: 8_000), bytes("b"), Array(repeating: 1, count: 17_000)])
        #expect(database.send("LCS a a LEN") == .integer(8_000))
        #expect("\(database.send("LCS b b"))".contains("compare shorter strings"))
        for line in ["MULTI"] + Array(repeating: "LCS a a LEN", count: 200) { database.send(line) }
        #expect("\(database.send("EXEC"))".contains("more than the limit"))
    }

    @Test(arguments: ["APPEND k", "RPUSH k", "SADD k", "ZADD k 1", "HSET k #", "XADD k * f"])
    func memoryUsageExtrapolatesFromSamples(write: String) {
        #expect(database.send("MEMORY USAGE k") == .null)
        for number in 100..<200 {
            database.send(write.replacing("#", with: "\(number)"), [Array(repeating: UInt8(number), count: 100)])
        }
        let exact = database.send("MEMORY USAGE k SAMPLES 0")
        #expect(database.send("MEMORY USAGE k") == exact && (10_000..<30_000).contains { exact == .integer($0) })
    }

    @Test(.optimizedOnly, arguments: [5, 300, 3_000]) func damagedHyperLogLogsDoNotTrap(elements: Int) {
        var random = SeededRandom(UInt64(elements))
        database.send("PFADD p", (0..<elements).map { bytes("\($0)") })
        let valid = database.send("GET p").bulk
        for byte in UInt8.min ... .max {
            var damaged = valid
            let position = Int.random(in: valid.indices, using: &random)
            damaged[position] = byte
            let filled = Array(valid.prefix(16)) + Array(repeating: byte, count: byte % 2 == 0 ? 4_096 : 12_288)
            for input in [damaged, Array(valid.prefix(position)), valid + [byte], filled] { fuzzHyperLogLog(input) }
        }
    }

    @Test(arguments: [
        "GEOADD g CH 1 1 a", "GEODIST g c e mi", "GEOHASH g c d e", "GEOPOS g c d e", "PFMERGE p p", "PFADD p a",
        "GEOSEARCH g FROMLONLAT 1 1 BYBOX 9 9 km COUNT 1 WITHHASH WITHDIST", "GEORADIUS g 1 1 9 mi STOREDIST g",
        "GEOSEARCHSTORE t g FROMMEMBER e BYRADIUS 9 ft COUNT 1 ANY", "GEORADIUSBYMEMBER g b 9 m WITHHASH WITHCOORD",
        "LCS s p IDX MINMATCHLEN 1", "MEMORY USAGE g SAMPLES 1", "SORT g BY h*->f GET * LIMIT 0 1 STORE ha",
        "SCAN 0 MATCH * COUNT 1 TYPE zset",
    ]) func extremeArgumentsDoNotTrap(line: String) {
        let extremes: [Substring] =
            "nan inf -inf 1e308 5e-324 -0 0 -1 180 -180 85.05112878 \(Int.max) \(Int.min) * *-> s STORE"
            .split(separator: " ") + [""]
        var random = SeededRandom(1)
        let valid = line.split(separator: " ")
        for (position, extreme) in valid.indices.dropFirst().flatMap({ index in extremes.map { (index, $0) } }) {
            var words = valid
            words[position] = extreme
            for _ in 0..<3 {
                fuzzCommands(bytes("MULTI\n\(words.joined(separator: " "))\nEXEC"))
                words[.random(in: 1..<words.count, using: &random)] = extremes.randomElement(using: &random) ?? ""
            }
        }
    }
}
