internal import Engines
internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

/// Restores one collection into a live cluster, atomically, so that a failed attempt can simply be repeated.
///
/// A collection with several pages is built under a temporary key in the same slot, and then renamed.
struct CollectionRestore: Sendable {
    /// Removes the temporary key of an abandoned attempt. Each page renews it.
    private static let stagingTTL: KeyLifetime = .lasts(600_000)
    private static let smallBytesMax: Int = 64 << 10

    let key: [UInt8]
    let position: ArchiveKeys.Position
    let first: CollectionPage
    let request: IntoRequest
    let destination: any KeyDestination

    /// Only one large collection is restored at a time, which bounds memory.
    static func isLarge(_ first: CollectionPage) -> Bool {
        first.next != nil || first.items.joined().reduce(0) { $0 + $1.count + 32 } > smallBytesMax
    }

    /// Returns false if an existing key was kept, or the collection has expired.
    func run() async throws(DestinationError) -> Bool {
        guard first.next != nil else { return try await commit([KeyStep(key, .delete()), load(first, into: key)]) }
        let staging: [UInt8] = stagingKey()
        try await fill(staging)
        let isWritten: Bool = try await commit([KeyStep(staging, .rename(to: key, replaces: true))])
        if !isWritten {
            try await require(Transaction([KeyStep(staging, .delete())], guards: [KeyGuard(staging, .present)]))
        }
        return isWritten
    }

    private func commit(_ commands: [any KeyCommand]) async throws(DestinationError) -> Bool {
        // If the expiry has passed, the last step fails, and the key keeps its current value.
        let expiry: [any KeyCommand] = [
            KeyStep(key, .limit(first.expiry.map { .until($0) } ?? .endless)), KeyStep(key, .limit(.kept)),
        ]
        return try await destination.execute(
            Transaction(
                commands + expiry, isAllOrNothing: true,
                guards: request.existing == .keep ? [KeyGuard(key, .absent)] : []))
    }

    private func fill(_ staging: [UInt8]) async throws(DestinationError) {
        var (page, condition): (CollectionPage, KeyCondition) = (first, .absent)
        // The run's own reader belongs to another task.
        var opened: ArchiveKeys?
        while true {
            try await require(
                Transaction(
                    [load(page, into: staging), KeyStep(staging, .limit(Self.stagingTTL))],
                    guards: [KeyGuard(staging, condition)]))
            guard let cursor = page.next else { return }
            do throws(EngineError) {
                let archive: ArchiveKeys = if let opened { opened } else { try ArchiveKeys(request.archive) }
                (opened, page, condition) = (archive, try archive.page(at: position, from: cursor), .present)
            } catch { throw DestinationError(.refused, error.description) }
        }
    }

    private func require(_ transaction: Transaction) async throws(DestinationError) {
        guard try await destination.execute(transaction) else {
            throw DestinationError(
                .unavailable, "the temporary copy of \(BytesText.escaped(key)) has expired or was deleted")
        }
    }

    private func load(_ page: CollectionPage, into key: [UInt8]) -> TypedCommand {
        CollectionPage.command(adding: page.items, to: key, as: page.type)
    }

    /// It extends the key, so the same permissions cover it. Without a hash tag, one suffix in 16,384 has the right slot.
    private func stagingKey() -> [UInt8] {
        let slot: Int = Slot.of(key)
        let limit = key.count <= Limits.shortKeyBytesMax ? Limits.shortKeyBytesMax : Limits.keyBytesMax
        var number: UInt64 = .random(in: 0..<1 << 60)
        while true {
            let candidate: [UInt8] = Array(key.prefix(limit - 32)) + Array(".restoring-\(number)".utf8)
            if Slot.of(candidate) == slot { return candidate }
            number += 1
        }
    }
}
