/// The settings that `--engine-option` may change. None of them affects durability or the on-disk format.
package enum EngineOption: String, CaseIterable, Sendable {
    case readThreads = "read_threads"
    case rowCache = "row_cache_mb"
    case writeBuffer = "write_buffer_mb"
    case readahead
    case backgroundJobs = "max_background_jobs"
    case subcompactions = "max_subcompactions"
    case openFiles = "max_open_files"
    case walBytes = "max_total_wal_size"
    case level0Files = "level0_file_num_compaction_trigger"
    case levelBytes = "max_bytes_for_level_base"
    case tableBytes = "target_file_size_base"
    case blockBytes = "block_size"

    package struct Invalid: Error, CustomStringConvertible {
        package let description: String

        package init(_ description: String) { self.description = description }
    }

    /// Parts of the libraries' own option names. They only choose the message: every unlisted name is refused.
    private static let durabilityWords: [String] = [
        "sync", "wal", "journal", "checksum", "paranoid", "recover", "writemap", "nolock", "locking", "recycle",
        "unordered",
    ]

    private var range: ClosedRange<Int> {
        switch self {
        case .readThreads, .backgroundJobs, .subcompactions: 1...128
        case .rowCache: 0...65_536
        case .writeBuffer: 4...4_096
        case .readahead: 0...1
        case .openFiles: 64...(1 << 20)
        case .walBytes, .levelBytes, .tableBytes: (1 << 20)...(1 << 36)
        case .level0Files: 1...16
        case .blockBytes: 1_024...(1 << 20)
        }
    }

    private func applies(to kind: EngineKind) -> Bool {
        switch self {
        case .readThreads, .rowCache, .writeBuffer: true
        case .readahead: kind == .lmdb
        default: kind == .rocksdb
        }
    }

    /// Whether `NAME=VALUE` names an option of this engine. The value is not checked.
    package static func isSupported(_ setting: String, by kind: EngineKind) -> Bool {
        let name = setting.prefix { $0 != "=" }.filter { !$0.isWhitespace }
        return EngineOption(rawValue: normalized(String(name)))?.applies(to: kind) ?? false
    }

    private static func normalized(_ name: String) -> String { name.lowercased().replacing("-", with: "_") }

    static func parse(_ settings: [String], for kind: EngineKind) throws(Invalid) -> [EngineOption: Int] {
        var values: [EngineOption: Int] = [:]
        for setting in settings {
            let parts: [String] = setting.split(separator: "=", maxSplits: 1).map {
                $0.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            }
            guard parts.count == 2 else { throw Invalid("\(setting.debugDescription) is not NAME=VALUE") }
            let name: String = normalized(parts[0])
            guard let option = EngineOption(rawValue: name), option.applies(to: kind) else {
                let weakens: Bool =
                    EngineOption(rawValue: name) == nil && durabilityWords.contains { name.contains($0) }
                let problem: String = weakens ? "is refused because it could weaken durability" : "is not supported"
                let names: String = allCases.filter { $0.applies(to: kind) }.map(\.rawValue).joined(separator: ", ")
                throw Invalid("\(parts[0].debugDescription) \(problem); \(kind) takes \(names)")
            }
            guard let value = Int(parts[1]), option.range.contains(value) else {
                throw Invalid(
                    "\(name) takes \(option.range.lowerBound) to \(option.range.upperBound), not \(parts[1].debugDescription)"
                )
            }
            guard values.updateValue(value, forKey: option) == nil else { throw Invalid("\(name) is given twice") }
        }
        return values
    }
}
