internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSharding
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc
internal import Keyspace

/// A host's data directory: the file `HOST`, and one node directory for each replica in `replicas/`.
struct HostDirectory {
    struct Contents: Codable, Equatable {
        var format: Int = 1
        let id: HostID
        var address: String
        /// For new replicas.
        var engine: EngineName
        var starts: UInt64 = 0
        /// The replicas whose directories have existed. None of them may start empty again.
        var created: Set<String> = []
        /// `nil` until the host belongs to a cluster.
        var registry: HostRegistry?
    }

    /// Format 2 names an engine that is not built in. Release 0.3.0 would call such a file damaged.
    private static let format: Int = 2
    private static let fileBytesMax: Int = 16 << 20

    let path: String
    var contents: Contents
    private var saved: Contents?
    /// `nil` in a dry run.
    private let lock: DirectoryLock?

    var replicasPath: String { "\(path)/replicas" }
    /// Reporting a count that is not durable would make the directory look outdated after a crash.
    var savedStarts: UInt64 { saved?.starts ?? 0 }

    /// Locks the directory, and refuses one that belongs to something else. It writes no file.
    ///
    /// - Parameter isDryRun: neither creates nor locks the directory, and never saves.
    init(_ options: HostOptions, isDryRun: Bool) throws {
        path = options.gateway.directory
        if !isDryRun { try makeDirectories(path) }
        lock = try isDryRun ? nil : DirectoryLock.making(path)
        saved = try Self.read(path)
        contents = saved ?? Contents(id: randomID(), address: options.address, engine: options.engine ?? .default)
        if contents.registry == nil, let engine = options.engine { contents.engine = engine }
        try requireEngines()
        if contents.registry == nil { contents.address = options.address }
        if let registry = contents.registry, contents.address != options.address { try checkMove(options, registry) }
        guard let engine = options.engine else { return }
        guard engine == contents.engine || options.converts || contents.created.isEmpty else {
            throw ServeError(
                "\(path) uses \(contents.engine); add --convert to change it to \(engine), or omit --engine",
                exitCode: 64)
        }
        for case (let path, let identity?) in replicas where engine != contents.engine && identity.hasJoined == true {
            let assigned = contents.registry?.replicas(on: contents.id) ?? []
            guard assigned.contains(where: { $0.state.runs && path.hasSuffix("/\($0.name)") }) else { continue }
            try VersionGate.checkEngine(engine, active: ClusterVersion(directoryFormat: identity.format))
        }
        contents.engine = engine
    }

    private func checkMove(_ options: HostOptions, _ registry: HostRegistry) throws {
        guard options.moved.oldAddress(of: options.address) == contents.address else {
            let others = registry.hosts.count > 1 ? ",… on every host, with a pair for each host that has moved" : ""
            throw ServeError(
                "\(path) belongs to the host \(contents.address), not \(options.address); to keep its data at the new "
                    + "address, add --moved \(contents.address)=\(options.address)\(others); a new host needs an empty --data-dir",
                exitCode: 64)
        }
        if let problem = options.moved.problem(of: contents.id, at: options.address, in: registry) {
            throw ServeError(problem, exitCode: 64)
        }
    }

    private var replicas: [(path: String, identity: DirectoryIdentity?)] {
        let paths = (directoryEntries(replicasPath) ?? []).map { "\(replicasPath)/\($0)" }
        return paths.map { ($0, try? NodeDirectory.identity(at: $0)) }
    }

    /// A replica that cannot be opened would be replaced, and its directory deleted.
    private func requireEngines() throws(EngineError) {
        try contents.engine.requireDescriptor(for: path)
        for (path, identity) in replicas { try identity?.engineName.requireDescriptor(for: path) }
    }

    static func read(_ path: String) throws -> Contents? {
        let file = "\(path)/HOST"
        guard fileExists(file) else {
            guard let other = directoryEntries(path)?.first(where: { !["HOST.new", "lost+found"].contains($0) }) else {
                return nil
            }
            throw ServeError("\(path) holds \(other) but no HOST file; give an empty --data-dir", exitCode: 64)
        }
        struct Header: Decodable { let format: Int }
        let data = Data(try readFile(file, limit: fileBytesMax))
        if let found = (try? JSONDecoder().decode(Header.self, from: data))?.format, found > format {
            throw ServeError("\(file) has format \(found), but this build supports \(format); use the newer release")
        }
        guard let contents = try? JSONDecoder().decode(Contents.self, from: data) else {
            throw ServeError("\(file) is damaged; move \(path) aside and start on an empty directory to rejoin")
        }
        return contents
    }

    /// Durably replaces the file if the contents have changed.
    mutating func save() throws {
        contents.format = contents.engine.isBuiltIn ? 1 : 2
        guard contents != saved, lock != nil else { return }
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        try writeFile("\(path)/HOST.new", Array(try encoder.encode(contents)) + [10], sync: true)
        guard rename("\(path)/HOST.new", "\(path)/HOST") == 0 else { throw ioError("renaming \(path)/HOST.new") }
        try syncDirectory(path)
        saved = contents
    }
}

/// 16 hexadecimal digits.
func randomID() -> String { String(UInt64.random(in: 1 << 60 ... .max), radix: 16) }
