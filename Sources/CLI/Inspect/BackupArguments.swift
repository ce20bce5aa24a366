package import ArgumentParser
package import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaSystem
package import FlotillaTransfer
internal import FoundationEssentials
internal import Glibc

/// `--at TIME`.
package struct RestorePointOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Replay the archived log to this time: as in 2027-01-08T14:30:00Z (local without a zone), \"10m ago\", "
                + "latest, or just before a position from `snapshot log`.", valueName: "time"),
        transform: RestorePoint.parse)
    package var at: RestorePoint?

    package init() {}
}

extension LocalArchive {
    /// The `transform` of an argument that is a path or an S3 URL.
    @Sendable package static func argument(_ text: String) throws -> String {
        if isRemote(text) { return try ArgumentText.plain(text) }
        guard !text.lowercased().hasPrefix("s3:") else { throw ValidationError("an S3 URL begins with s3://") }
        return try ArgumentText.path(text)
    }
}

extension RestorePoint {
    @Sendable package static func parse(_ argument: String) throws -> RestorePoint {
        let text = argument.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        if text.lowercased() == "latest" { return .latest }
        if let position = EntryPosition(text) { return .before(position) }
        guard let time = try LogTime.parse(text) else {
            throw ValidationError("give \(LogTime.forms), latest, or a position from `flotilla snapshot log`")
        }
        return .time(time)
    }
}

extension LogTime {
    fileprivate static let forms: String = "a time as in 2027-01-08T14:30:00Z or \"10m ago\""

    /// The `transform` of an option that takes only a time.
    @Sendable package static func argument(_ text: String) throws -> UInt64 {
        guard let time = try parse(text.split(whereSeparator: \.isWhitespace).joined(separator: " ")) else {
            throw ValidationError("give \(forms)")
        }
        return time
    }

    /// Returns `nil` if the text has none of the forms.
    fileprivate static func parse(_ text: String) throws -> UInt64? {
        if text.lowercased().hasSuffix(" ago") {
            let (now, amount) = (Date().timeIntervalSince1970, text.dropLast(4).filter { $0 != " " })
            guard amount.last?.isLetter == true, let seconds = try? Units.seconds(amount), (0...now).contains(seconds)
            else { return nil }
            return UInt64((now - seconds) * 1_000)
        }
        var rest = Array(text.uppercased().utf8)[...]
        func skip(_ characters: String) -> Bool {
            guard rest.first.map(characters.utf8.contains) == true else { return false }
            rest.removeFirst()
            return true
        }
        func digits() -> [Int] {
            let found = rest.prefix { (48...57).contains($0) }
            rest = rest.dropFirst(found.count)
            return found.map { Int($0) - 48 }
        }
        func number(_ width: Int) -> Int32? {
            let found = digits()
            return found.count == width ? Int32(found.reduce(0) { 10 * $0 + $1 }) : nil
        }
        guard let year = number(4), skip("-"), let month = number(2), skip("-"), let day = number(2), skip("T "),
            let hour = number(2), skip(":"), let minute = number(2), let second = skip(":") ? number(2) : 0,
            case let fraction = skip(".") ? digits() : [0], !fraction.isEmpty
        else { return nil }
        var offset: Int?
        if skip(" "), rest.isEmpty { return nil }
        if skip("Z") {
            offset = 0
        } else if case let isWest = rest.first == UInt8(ascii: "-"), skip("+-") {
            guard let hours = number(2), skip(":"), let minutes = number(2), hours < 24, minutes < 60 else {
                return nil
            }
            offset = Int(60 * hours + minutes) * (isWest ? -60 : 60)
        }
        guard rest.isEmpty, year >= 1971 else { return nil }
        let seconds = try seconds(of: [year - 1900, month - 1, day, hour, minute, second], offset: offset)
        // Log time has whole milliseconds, so further digits select no other entries.
        return UInt64(seconds) * 1_000 + UInt64((fraction + [0, 0]).prefix(3).reduce(0) { 10 * $0 + $1 })
    }

    /// - Parameter offset: in seconds east of UTC; `nil` for the local zone.
    private static func seconds(of fields: [Int32], offset: Int?) throws -> Int {
        var found: Set<Int> = []
        for isSummer: Int32 in [0, 1] {
            var time = tm()
            (time.tm_year, time.tm_mon, time.tm_mday, time.tm_isdst) = (fields[0], fields[1], fields[2], isSummer)
            (time.tm_hour, time.tm_min, time.tm_sec) = (fields[3], fields[4], fields[5])
            let seconds = offset.map { timegm(&time) - $0 } ?? mktime(&time)
            // Both functions normalize the fields of a time that does not exist.
            if [time.tm_year, time.tm_mon, time.tm_mday, time.tm_hour, time.tm_min, time.tm_sec] == fields {
                found.insert(seconds)
            }
        }
        guard let seconds = found.first else {
            throw ValidationError("there is no such date and time\(offset == nil ? " in the local zone" : "")")
        }
        guard found.count == 1 else {
            throw ValidationError("the local zone has this time twice; add an offset, such as +01:00")
        }
        return seconds
    }
}
