package import Client
package import FlotillaDataModel
internal import Keyspace

package protocol RedisImportObserver {
    /// - Parameter items: of a large collection that is being read.
    func showProgress(_ action: String, keys: Int, items: Int)
    /// Receives each key that is skipped or differs.
    func list(_ key: [UInt8], database: Int, cause: String) throws
}

/// Checks, copies or verifies every key of the databases that it is given.
package final class RedisImportPass {
    /// The keys of one pass over the source.
    package struct Counts {
        package fileprivate(set) var succeeded: Int = 0
        package fileprivate(set) var expired: Int = 0
        package fileprivate(set) var skipped: Int = 0
        package fileprivate(set) var different: Int = 0

        package var total: Int { succeeded + expired + skipped + different }
    }

    package enum Action: Sendable {
        case check
        case copy(FlotillaClient)
        case verify(FlotillaClient, ttlTolerance: Duration)

        fileprivate var label: String {
            switch self {
            case .check: "checked"
            case .copy: "imported"
            case .verify: "compared"
            }
        }

        /// Returns the keys for which it has failed.
        fileprivate func perform(on keys: [SourceKey]) async throws -> [SourceKey] {
            switch self {
            case .check: []
            case .copy(let client): try await SourceKey.write(keys, with: client)
            case .verify(let client, let tolerance): try await Self.differing(keys, in: client, tolerance: tolerance)
            }
        }

        private static let comparisonsMax: Int = 512

        private static func differing(_ keys: [SourceKey], in client: FlotillaClient, tolerance: Duration) async throws
            -> [SourceKey]
        {
            try await withThrowingTaskGroup(of: [SourceKey].self) { tasks in
                let executor = FlotillaClient.executor()
                for lane in keys.indices.prefix(comparisonsMax) {
                    tasks.addTask(executorPreference: executor) {
                        var differing = [SourceKey]()
                        for index in stride(from: lane, to: keys.count, by: comparisonsMax) {
                            let (key, digest) = (keys[index], ValueDigest(keys[index].type, keys[index].items))
                            if try await !key.matches(digest, in: client, tolerance: tolerance) {
                                differing.append(key)
                            }
                        }
                        return differing
                    }
                }
                return try await tasks.reduce(into: []) { $0 += $1 }
            }
        }
    }

    package private(set) var counts: Counts = Counts()
    private let action: Action
    private let report: any RedisImportObserver
    /// False if an earlier pass has listed the keys that do not fit.
    private let listsUnfit: Bool
    private var database: Int = 0

    package init(_ action: Action, report: any RedisImportObserver, listsUnfit: Bool) {
        (self.action, self.report, self.listsUnfit) = (action, report, listsUnfit)
    }

    /// Reading overlaps with writing. Writes of different batches never overlap, because `SCAN` can repeat a key.
    package func run(on partition: RedisSource.Partition, of source: RedisSource, into target: RedisDatabase)
        async throws
    {
        let reader = DatabaseReader(try await source.connect(to: partition), target: target)
        database = partition.database
        var next = try await reader.nextBatch()
        while let batch = next {
            counts.expired += batch.vanished
            for (name, cause) in batch.unfit { try skip(name, cause: cause) }
            for key in batch.large { try await process(large: key, reader) }
            let (action, keys) = (action, batch.small)
            async let result = action.perform(on: keys)
            next = try await reader.nextBatch()
            let failed = try await result
            for key in failed { try fail(key.name) }
            counts.succeeded += keys.count - failed.count
            report.showProgress(action.label, keys: counts.total, items: 0)
        }
    }

    private func process(large key: SourceKey, _ reader: DatabaseReader) async throws {
        var (digest, items) = (ValueDigest(key.type), 0)
        do {
            let complete = try await reader.readPages(of: key) { page in
                if case .verify = action { digest.add(page.items) }
                if case .copy(let client) = action,
                    try await !SourceKey.write([page], with: client, isContinuation: items > 0).isEmpty
                {
                    throw ImportError.changed
                }
                items += page.items.count
                report.showProgress(action.label, keys: counts.total, items: items)
            }
            if let complete, items > 0 { return try await finish(complete, digest) }
            counts.expired += 1
        } catch let error as ImportError {
            var cause = error.cause
            if case .copy = action, items > 0 {
                cause += "; its partial copy, which replaced any older value, is deleted"
            }
            if error == .changed { try fail(key.name) } else { try skip(key.name, cause: cause) }
        }
        // An incomplete copy must not look like an imported key.
        if case .copy(let client) = action, items > 0 {
            _ = try await client.transact(KvTransaction([KeyStep(key.storedName, .delete())]))
        }
    }

    private func finish(_ key: SourceKey, _ digest: ValueDigest) async throws {
        if case .verify(let client, let tolerance) = action,
            try await !key.matches(digest, in: client, tolerance: tolerance)
        {
            return try fail(key.name)
        }
        counts.succeeded += 1
    }

    private func skip(_ name: [UInt8], cause: String) throws {
        counts.skipped += 1
        if listsUnfit { try report.list(name, database: database, cause: cause) }
    }

    private func fail(_ name: [UInt8]) throws {
        guard case .verify = action else { return try skip(name, cause: ImportError.changed.cause) }
        counts.different += 1
        try report.list(name, database: database, cause: "its copy is missing, or has another value or TTL")
    }
}
