/// The name of a storage engine, as given to `--engine` and stored in node directories and backups.
///
/// A name may belong to an engine that this program lacks. Only opening a directory needs its ``EngineDescriptor``.
public struct EngineName: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    public static let rocksdb: EngineName = EngineName("rocksdb")
    public static let lmdb: EngineName = EngineName("lmdb")
    public static let sqlite: EngineName = EngineName("sqlite")
    /// ``MemoryEngine``, which servers refuse.
    public static let memory: EngineName = EngineName("memory")
    /// The engine of a new directory without `--engine`.
    package static let `default`: EngineName = .rocksdb

    public let rawValue: String

    /// Returns `nil` unless the name has 1 to 16 lowercase ASCII letters and digits.
    public init?(rawValue: String) {
        guard (1...16).contains(rawValue.utf8.count),
            rawValue.allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber) })
        else { return nil }
        self.rawValue = rawValue
    }

    /// A name in source code. ``EngineDescriptor/register()`` validates it.
    public init(_ name: StaticString) { rawValue = name.description }

    public init(_ kind: EngineKind) { rawValue = kind.rawValue }

    public var description: String { rawValue }

    /// The registered engines that store data on disk, in the order of their registration.
    public static var durable: [EngineName] { EngineDescriptor.registered.map(\.name).filter { $0 != .memory } }

    /// `durable` for help texts and errors, such as "rocksdb, lmdb or sqlite".
    package static var choices: String {
        var names = durable.map(\.rawValue)
        let last = names.popLast() ?? "none"
        return names.isEmpty ? last : "\(names.joined(separator: ", ")) or \(last)"
    }

    /// The registered engine that recognizes the files in a directory. Later registrations take precedence.
    public static func found(in directory: String) -> EngineName? {
        EngineDescriptor.registered.last { $0.detect(directory) }?.name
    }

    /// `nil` if this program lacks the engine.
    public var descriptor: EngineDescriptor? { EngineDescriptor.registered.first { $0.name == self } }

    /// Throws `mismatch` if this program lacks the engine of the directory at `path`.
    @discardableResult
    package func requireDescriptor(for path: String) throws(EngineError) -> EngineDescriptor {
        if let descriptor { return descriptor }
        throw .mismatch(
            "\(path) uses the engine \(self), which this program lacks; use a program that was built with \(self); "
                + "if no engine has that name, the directory is damaged: replace it, or restore a backup")
    }

    /// Opens the engine in an existing directory. Throws `mismatch` if this program lacks the engine.
    public func open(_ directory: String, readOnly: Bool = false) throws(EngineError) -> any StorageEngine {
        var tuning = EngineTuning()
        tuning.readsAhead = readOnly
        return try open(directory, readOnly: readOnly, tuning: tuning)
    }

    package func open(_ directory: String, readOnly: Bool = false, tuning: EngineTuning) throws(EngineError)
        -> any StorageEngine
    {
        let engine = try requireDescriptor(for: directory).open(directory, readOnly, tuning)
        guard engine.name == self else {
            try? engine.close()
            throw .mismatch("the descriptor of \(self) opened an engine named \(engine.name); give both the same name")
        }
        return engine
    }
}

extension EngineKind {
    /// The version of the engine's library as loaded at run time. `nil` for `memory` and for engines left out of the build.
    public var libraryVersion: String? { EngineName(self).descriptor?.libraryVersion }

    /// Opens an engine of this kind in an existing directory.
    public func open(_ directory: String, readOnly: Bool = false) throws(EngineError) -> any StorageEngine {
        guard EngineName(self).descriptor != nil else { throw .unsupported("this program was built without \(self)") }
        return try EngineName(self).open(directory, readOnly: readOnly)
    }

    /// The built-in engine that recognizes the files in a directory.
    public static func found(in directory: String) -> EngineKind? {
        EngineName.found(in: directory).flatMap { EngineKind(rawValue: $0.rawValue) }
    }
}
