internal import Engines
internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

/// Restores a collection of several pages atomically, so that a failed attempt can simply be repeated.
///
/// It is built under a temporary key in the same slot, and then renamed.
struct CollectionRestore: Sendable {
    /// Removes the temporary key of an abandoned attempt. Each page renews it.
    private static let stagingTTL: KeyLifetime = .lasts(600_000)

    let key: [UInt8]
    let position: ArchiveKeys.Position
    let first: CollectionPage
    let request: IntoRequest
    let destination: any KeyDestination

    /// Returns false if an existing key was kept, or the collection has expired.
    func run() async throws(DestinationError) -> Bool {
        if request.existing == .keep {
            let check = Transaction([KeyStep(key, .check(.absent, orSkip: 0))], guards: [KeyGuard(key, .absent)])
            guard try await destination.execute(check) else { return false }
        }
        let staging: [UInt8] = stagingKey()
        try await fill(staging)
        let isWritten: Bool = try await commit(staging)
        if !isWritten {
            try await require(Transaction([KeyStep(staging, .delete())], guards: [KeyGuard(staging, .present)]))
        }
        return isWritten
    }

    private func commit(_ staging: [UInt8]) async throws(DestinationError) -> Bool {
        // If the expiry has passed, the last step fails, and the key keeps its current value.
        let steps = [
            KeyStep(staging, .rename(to: key, replaces: true)),
            KeyStep(key, .limit(first.expiry.map { .until($0) } ?? .endless)), KeyStep(key, .limit(.kept)),
        ]
        return try await destination.execute(
            Transaction(steps, isAllOrNothing: true, guards: request.existing == .keep ? [KeyGuard(key, .absent)] : []))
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
