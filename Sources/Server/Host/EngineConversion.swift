package import Engines
internal import FlotillaInspect
internal import FlotillaPlacement
internal import Glibc

/// Performs the steps of `ConversionState` on a stopped replica's directory, which keeps its path.
package struct EngineConversion: Sendable {
    /// Enough to finish an interrupted conversion, and then to run another.
    private static let stepsMax: Int = 8

    private let path: String
    var copy: String { path + ".converting" }
    var old: String { path + ".old" }

    package init(_ path: String) { self.path = path }

    var isUnfinished: Bool { fileExists(copy) || fileExists(old) }

    /// Finishes or discards an interrupted conversion first. Without an engine, it does only that.
    package func run(to engine: EngineName?) throws(EngineError) {
        for _ in 0...Self.stepsMax {
            let original = try NodeDirectory.identity(at: path)
            // An unreadable copy counts as incomplete, so it cannot keep an intact original from starting.
            let converted = try? NodeDirectory.identity(at: copy)
            let state = ConversionState(
                original: Self.directory(path, original), copy: Self.directory(copy, converted), hasOld: fileExists(old)
            )
            switch state.next(converts: engine != nil && engine != original?.engineName) {
            case nil: return
            case .deleteCopy: removeTree(copy, itself: true)
            case .convert, .activateCopy:
                if let kind = converted?.engineName ?? engine {
                    _ = try OfflineCopy.convert(from: path, to: copy, engine: kind)
                }
            case .setAside: try move(path, to: old)
            case .install: try move(copy, to: path)
            case .deleteOld: removeTree(old, itself: true)
            case .fail: throw .corruption(place: "\(copy): the converted directory is missing or damaged")
            }
        }
        throw .mismatch("cannot delete \(fileExists(copy) ? copy : old); check its permissions")
    }

    private static func directory(_ path: String, _ identity: DirectoryIdentity?) -> ConversionState.Directory {
        guard let identity else { return fileExists(path) ? .incomplete : .absent }
        return identity.movedTo != nil ? .moved : identity.isCopy == true ? .inactive : .active
    }

    private func move(_ source: String, to target: String) throws(EngineError) {
        guard rename(source, target) == 0 else { throw ioError("renaming \(source)") }
        try syncDirectory("\(target)/..")
    }
}
