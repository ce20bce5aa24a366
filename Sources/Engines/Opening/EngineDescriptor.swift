internal import Synchronization

/// Tells servers, benchmarks and the inspector how to find and open an engine.
public struct EngineDescriptor: Sendable {
    /// Opens the engine in a directory that exists. It may block, and may be called from any thread.
    ///
    /// An empty directory becomes an engine without families. Throw `corruption` for damaged files.
    ///
    /// With `readOnly`, change no byte in the directory, even after a crash, and refuse writes. A server opens its
    /// directory in this way before it opens it for writing. The caller excludes other writers.
    public typealias Opener =
        @Sendable (_ directory: String, _ readOnly: Bool, _ tuning: EngineTuning) throws(EngineError) ->
        any StorageEngine

    /// Opens read-only, and checks up to `bytesMax` of the page structure. `scratch` is a path for temporary links.
    typealias PageChecker =
        @Sendable (_ directory: String, _ scratch: String?, _ bytesMax: UInt64) throws(EngineError) -> any StorageEngine

    /// `flotilla local --engine` and the benchmark's workers use these words.
    private static let reservedNames: Set<String> = ["mixed", "source"]
    private static let registry: Mutex<[EngineDescriptor]> = Mutex(builtIn)

    public let name: EngineName
    /// Printed by `--version` and in benchmark reports.
    public let libraryVersion: String?
    /// The settings that `--engine-option` accepts for this engine, besides those of all engines.
    public let options: [EngineOption]
    let open: Opener
    let detect: @Sendable (String) -> Bool

    /// The file that holds all rows, or `nil` if there are many.
    package var dataFileName: String?
    /// `statistics(of:)` may read the whole family.
    package var countsByScanning: Bool = false
    /// Larger write buffers lengthen crash recovery.
    var writeBufferBytesMax: Int = 40 << 20
    var hasBlockCache: Bool = true
    /// Further settings for the startup log.
    var tuningSummary: @Sendable (EngineTuning) -> [String] = { _ in [] }
    /// For engines without page checksums.
    var openCheckingPages: PageChecker?
    var readOnlyNeedsSpace: Bool = true

    /// - Parameter detect: whether a directory holds this engine's files. It must not change them. The inspector uses
    ///   it for files outside a node directory.
    public init(
        name: EngineName, libraryVersion: String? = nil, options: [EngineOption] = [], open: @escaping Opener,
        detect: @escaping @Sendable (_ directory: String) -> Bool
    ) {
        (self.name, self.libraryVersion, self.options) = (name, libraryVersion, options)
        (self.open, self.detect) = (open, detect)
    }

    static var registered: [EngineDescriptor] { registry.withLock { $0 } }
    package var lacksPageChecksums: Bool { openCheckingPages != nil }

    /// Makes the engine available to this process. `runFlotilla(engines:)` calls it. Safe on any thread.
    ///
    /// Throws `mismatch` if the name is invalid or taken.
    public func register() throws(EngineError) {
        guard EngineName(rawValue: name.rawValue) != nil else {
            throw .mismatch("\"\(name)\" is not an engine name; use 1 to 16 lowercase letters and digits")
        }
        let isReserved = Self.reservedNames.contains(name.rawValue) || EngineKind(rawValue: name.rawValue) != nil
        try Self.registry.withLock { (registry) throws(EngineError) in
            guard !isReserved, !registry.contains(where: { $0.name == name }) else {
                throw .mismatch("the engine name \(name) is taken; choose another")
            }
            registry.append(self)
        }
    }

    private static var builtIn: [EngineDescriptor] {
        var all = [EngineDescriptor]()
        #if RocksDB
            all.append(RocksDBEngine.descriptor)
        #endif
        #if LMDB
            all.append(LMDBEngine.descriptor)
        #endif
        #if SQLite
            all.append(SQLiteEngine.descriptor)
        #endif
        all.append(EngineDescriptor(name: .memory, open: { _, _, _ in MemoryEngine() }, detect: { _ in false }))
        return all
    }
}
