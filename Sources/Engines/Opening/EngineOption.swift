internal import Bytes

/// A setting that `--engine-option` may change. It must not affect durability, and the files must open without it.
public struct EngineOption: Hashable, Sendable {
    static let readThreads: EngineOption = EngineOption("read_threads", 1...128)
    static let rowCache: EngineOption = EngineOption("row_cache_mb", 0...65_536, unitBytes: 1 << 20)
    static let writeBuffer: EngineOption = EngineOption("write_buffer_mb", 4...4_096, unitBytes: 1 << 20)
    static let backgroundJobs: EngineOption = EngineOption("max_background_jobs", 1...128)
    package static let readahead: EngineOption = EngineOption("readahead", 0...1)
    package static let openFiles: EngineOption = EngineOption("max_open_files", 64...(1 << 20))

    public let name: String
    /// Other values are refused before the engine is opened.
    public let range: ClosedRange<Int>
    private var unitBytes: Int?
    private var choices: [String] = []

    public init(_ name: String, _ range: ClosedRange<Int>) { (self.name, self.range) = (Self.normalized(name), range) }

    /// A size, which may be written as in flags: 16KiB. The range, the value and a bare number count `unitBytes`.
    public init(_ name: String, _ range: ClosedRange<Int>, unitBytes: Int) {
        precondition(unitBytes > 0, "unitBytes must be positive")
        self.init(name, range)
        self.unitBytes = unitBytes
    }

    /// The value is the index of the chosen word.
    package init(_ name: String, choices: [String]) {
        self.init(name, 0...choices.count - 1)
        self.choices = choices
    }

    private func value(of text: String) throws(Invalid) -> Int {
        let size = unitBytes.flatMap { unit in byteSize(text).flatMap { Int(exactly: $0 / Double(unit)) } }
        let value = choices.isEmpty ? Int(text) ?? size : choices.firstIndex(of: text.lowercased())
        if let value, range.contains(value) { return value }
        let names = [1: "bytes", 1 << 10: "KiB", 1 << 20: "MiB", 1 << 30: "GiB"]
        let unit = unitBytes.map { " \(names[$0] ?? "units of \($0) bytes"), also written with KiB, MiB or GiB" } ?? ""
        let allowed =
            choices.isEmpty ? "\(range.lowerBound) to \(range.upperBound)\(unit)" : choices.joined(separator: ", ")
        throw Invalid("\(name) takes \(allowed), not \(text.debugDescription)")
    }

    package struct Invalid: Error, CustomStringConvertible {
        package let description: String

        package init(_ description: String) { self.description = description }
    }

    /// Parts of the libraries' own option names. They only choose the message: every unlisted name is refused.
    private static let durabilityWords: [String] = [
        "sync", "wal", "journal", "checksum", "paranoid", "recover", "writemap", "nolock", "locking", "recycle",
        "unordered",
    ]

    private static func all(of engine: EngineName) -> [EngineOption] {
        [.readThreads, .rowCache, .writeBuffer] + (engine.descriptor?.options ?? [])
    }

    /// Whether `NAME=VALUE` names an option of this engine. The value is not checked.
    package static func isSupported(_ setting: String, by engine: EngineName) -> Bool {
        let name = setting.prefix { $0 != "=" }.filter { !$0.isWhitespace }
        return all(of: engine).contains { $0.name == normalized(String(name)) }
    }

    private static func normalized(_ name: String) -> String { name.lowercased().replacing("-", with: "_") }

    static func parse(_ settings: [String], for engine: EngineName) throws(Invalid) -> [EngineOption: Int] {
        var values: [EngineOption: Int] = [:]
        for setting in settings {
            let parts: [String] = setting.split(separator: "=", maxSplits: 1).map {
                $0.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            }
            guard parts.count == 2 else { throw Invalid("\(setting.debugDescription) is not NAME=VALUE") }
            let name: String = normalized(parts[0])
            guard let option = all(of: engine).first(where: { $0.name == name }) else {
                let weakens: Bool =
                    !EngineName.durable.contains { isSupported(name, by: $0) }
                    && durabilityWords.contains { name.contains($0) }
                let problem: String = weakens ? "is refused because it could weaken durability" : "is not supported"
                let names: String = all(of: engine).map(\.name).joined(separator: ", ")
                throw Invalid("\(parts[0].debugDescription) \(problem); \(engine) takes \(names)")
            }
            let value = try option.value(of: parts[1])
            guard values.updateValue(value, forKey: option) == nil else { throw Invalid("\(name) is given twice") }
        }
        return values
    }
}
