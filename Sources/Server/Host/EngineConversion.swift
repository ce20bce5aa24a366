package import Engines
internal import FlotillaInspect
internal import Glibc

/// Converts a stopped replica's directory and keeps its path. A crash at any point leaves one complete copy.
package struct EngineConversion: Sendable {
    private let path: String
    var copy: String { path + ".converting" }
    var old: String { path + ".old" }

    package init(_ path: String) { self.path = path }

    var isUnfinished: Bool { fileExists(copy) || fileExists(old) }

    /// Finishes or discards an interrupted conversion first. Without an engine, it does only that.
    package func run(to engine: EngineKind?) throws(EngineError) {
        try settle()
        guard let engine, try NodeDirectory.identity(at: path)?.engine != engine else { return }
        _ = try OfflineCopy.convert(from: path, to: copy, engine: engine)
        try settle()
    }

    private func settle() throws(EngineError) {
        if let original = try NodeDirectory.identity(at: path), original.movedTo == nil {
            removeTree(copy, itself: true)
        } else {
            guard let converted = try NodeDirectory.identity(at: copy) else {
                throw .corruption(place: "\(copy): the converted directory is missing")
            }
            if converted.isCopy == true { _ = try OfflineCopy.convert(from: path, to: copy, engine: converted.engine) }
            if fileExists(path) { try move(path, to: old) }
            try move(copy, to: path)
        }
        removeTree(old, itself: true)
    }

    private func move(_ source: String, to target: String) throws(EngineError) {
        guard rename(source, target) == 0 else { throw ioError("renaming \(source)") }
        try syncDirectory("\(target)/..")
    }
}
