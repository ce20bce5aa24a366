internal import ArgumentParser
package import FlotillaSystem

extension ArgumentText {
    /// For names, which are text: `@Option(transform: ArgumentText.plain)`.
    @Sendable package static func plain(_ argument: String) throws -> String {
        guard let text = String(validating: bytes(of: argument), as: UTF8.self) else {
            throw ValidationError("it is not UTF-8; only keys and values may contain arbitrary bytes")
        }
        return text
    }

    /// For local paths: `@Option(transform: ArgumentText.path)`. The system would treat a URL as a relative path.
    @Sendable package static func path(_ argument: String) throws -> String {
        let text = try plain(argument)
        let scheme = text.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0)) }
        if scheme.first?.isLetter == true, text.dropFirst(scheme.count).hasPrefix("://") {
            throw ValidationError(
                "\(scheme):// URLs are not supported; give a local path, and transfer the files with another tool")
        }
        return text
    }

    /// A directory to create. Other programs take "-" for standard output.
    @Sendable package static func newDirectory(_ argument: String) throws -> String {
        guard argument != "-" else {
            throw ValidationError("this command writes a directory, not to standard output; give a path")
        }
        return try path(argument)
    }
}

/// A key or a value, as the bytes that were typed.
package struct ByteArgument: ExpressibleByArgument, Sendable, Equatable {
    package var bytes: [UInt8]

    package init(_ bytes: [UInt8] = []) { self.bytes = bytes }
    package init(argument: String) { bytes = ArgumentText.bytes(of: argument) }
    package var defaultValueDescription: String { String(decoding: bytes, as: UTF8.self) }
}
