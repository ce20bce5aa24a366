package import FlotillaSharding
package import FlotillaTransfer
internal import FoundationEssentials

extension RestorePoint {
    /// As `--at` takes it.
    package var argument: String {
        switch self {
        case .time(let time): LogTime.text(time)
        case .latest: "latest"
        case .before(let position): position.description
        }
    }

    package var text: String {
        switch self {
        case .time(let time): LogTime.text(time)
        case .latest: "the latest archived time"
        case .before(let position): "just before \(position) (\(LogTime.text(position.time)))"
        }
    }
}

extension RestoreWindow {
    package var text: String { "\(LogTime.text(startMs)) to \(LogTime.text(endMs))" }
}

/// Times as people read them, to the millisecond.
package enum LogTime {
    /// The end of the year 9999.
    private static let timeMax: UInt64 = 253_402_300_799_999

    /// RFC 3339 in UTC. It avoids floating point, so that a printed time selects the same millisecond.
    package static func text(_ milliseconds: UInt64) -> String {
        let seconds = Date(timeIntervalSince1970: Double(min(milliseconds, timeMax) / 1_000)).formatted(.iso8601)
        return "\(seconds.dropLast()).\(String(1_000 + milliseconds % 1_000).dropFirst())Z"
    }
}
