import FlotillaCYAML
import Glibc

struct ConfigError: Error, CustomStringConvertible {
    let description: String

    init(_ origin: String, _ problem: String) { description = "\(origin): \(problem)" }
}

/// One entry of a configuration file, or one environment variable.
struct Setting {
    var key: String
    var values: [String]
    /// `FILE:LINE`, or the name of the variable.
    let origin: String
}

/// A YAML mapping from flag names to scalars or lists. Scalars stay text, so the flag decides what `010` or `no` means.
final class ConfigFile {
    private struct Event {
        let type: yaml_event_type_t
        /// Set for a scalar that is not null.
        var text: String?
        let origin: String
    }

    private static let bytesMax: Int = 1 << 20

    private let path: String
    private let parser: UnsafeMutablePointer<yaml_parser_t> = .allocate(capacity: 1)
    private let input: UnsafeMutablePointer<UInt8> = .allocate(capacity: bytesMax + 1)

    static func read(_ path: String) throws(ConfigError) -> [Setting] {
        let file: ConfigFile = ConfigFile(path)
        try file.load()
        return try file.settings()
    }

    private init(_ path: String) {
        self.path = path
        yaml_parser_initialize(parser)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        input.deallocate()
    }

    private func load() throws(ConfigError) {
        var unreadable: ConfigError {
            ConfigError(path, "can't read the configuration file: \(String(cString: strerror(errno)))")
        }
        guard let file: UnsafeMutablePointer<FILE> = fopen(path, "re") else { throw unreadable }
        defer { fclose(file) }
        let count: Int = Int(fread(input, 1, numericCast(Self.bytesMax + 1), file))
        guard ferror(file) == 0 else { throw unreadable }
        guard count <= Self.bytesMax else { throw ConfigError(path, "a configuration file has at most 1 MiB") }
        yaml_parser_set_input_string(parser, input, count)
    }

    private func settings() throws(ConfigError) -> [Setting] {
        var settings: [Setting] = []
        while case let event = try next(), event.type != YAML_STREAM_END_EVENT {
            switch event.type {
            case YAML_STREAM_START_EVENT, YAML_DOCUMENT_START_EVENT, YAML_DOCUMENT_END_EVENT: break
            case YAML_SCALAR_EVENT where event.text == nil: break
            case YAML_MAPPING_START_EVENT:
                guard settings.isEmpty else { throw ConfigError(event.origin, "remove the second YAML document") }
                while case let key = try next(), key.type != YAML_MAPPING_END_EVENT {
                    settings.append(try setting(key))
                }
            default: throw ConfigError(event.origin, "expected YAML lines of the form `key: value`")
            }
        }
        return settings
    }

    private func setting(_ key: Event) throws(ConfigError) -> Setting {
        guard let name: String = key.text else { throw ConfigError(key.origin, "expected the name of a flag") }
        func text(of event: Event) throws(ConfigError) -> String {
            if let text: String = event.text { return text }
            let problem: String =
                event.type == YAML_SCALAR_EVENT
                ? "has no value; give one, or remove the key" : "takes a value or a list, not a section or an alias"
            throw ConfigError(key.origin, "\(name.debugDescription) \(problem)")
        }
        let first: Event = try next()
        var values: [String] = []
        if first.type == YAML_SEQUENCE_START_EVENT {
            while case let item = try next(), item.type != YAML_SEQUENCE_END_EVENT { values.append(try text(of: item)) }
        } else {
            values = [try text(of: first)]
        }
        return Setting(key: name, values: values, origin: key.origin)
    }

    private func next() throws(ConfigError) -> Event {
        var raw: yaml_event_t = yaml_event_t()
        guard yaml_parser_parse(parser, &raw) == 1 else {
            let problem: String = parser.pointee.problem.map { String(cString: $0) } ?? "out of memory"
            if parser.pointee.error == YAML_READER_ERROR { throw ConfigError(path, "\(problem); save it as UTF-8") }
            throw ConfigError(
                "\(path):\(parser.pointee.problem_mark.line + 1)",
                "invalid YAML: \(problem); write `key: value`, indent with spaces and quote IPv6 addresses")
        }
        defer { yaml_event_delete(&raw) }
        var event: Event = Event(type: raw.type, origin: "\(path):\(raw.start_mark.line + 1)")
        guard raw.type == YAML_SCALAR_EVENT else { return event }
        let text: String = String(
            decoding: UnsafeBufferPointer(start: raw.data.scalar.value, count: raw.data.scalar.length), as: UTF8.self)
        let isPlain: Bool = raw.data.scalar.style == YAML_PLAIN_SCALAR_STYLE
        if text.utf8.contains(where: { $0 < 0x20 }) {
            throw ConfigError(event.origin, "\(text.debugDescription) contains a line break or control character")
        }
        if isPlain, let first: Character = text.first, "“”„‘’".contains(first) {
            throw ConfigError(event.origin, "\(text) has typographic quotes; use straight ones")
        }
        if !(isPlain && ["", "~", "null"].contains(text.lowercased())) { event.text = text }
        return event
    }
}
