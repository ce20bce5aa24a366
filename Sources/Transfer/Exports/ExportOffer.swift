internal import Bytes
package import Engines
package import RaftLog

/// A sender's description of an export. It has an outline at first, and manifests once the export is confirmed.
package struct ExportOffer: Sendable {
    package struct Outline: Sendable {
        package var format: String
        package var familyCount: Int
        package var estimate: FamilyStatistics

        package init(format: String, familyCount: Int, estimate: FamilyStatistics) {
            (self.format, self.familyCount, self.estimate) = (format, familyCount, estimate)
        }
    }

    /// Identifies one receiver's ticket.
    package var id: UInt64
    /// A snapshot header, or the log index of a migrating shard.
    package var header: [UInt8]
    package var outline: Outline?
    /// One for each family.
    package var manifests: [FamilyManifest]
    /// No second replica has confirmed this Raft snapshot.
    package var isUnverified: Bool = false
    /// The receiver must save its old rows before it installs this Raft snapshot.
    package var needsSetAside: Bool = false

    package init(id: UInt64, header: [UInt8], outline: Outline? = nil, manifests: [FamilyManifest] = []) {
        (self.id, self.header, self.outline, self.manifests) = (id, header, outline, manifests)
    }

    var format: String { outline?.format ?? manifests.first?.format ?? ChunkFormat.portable }
    var familyCount: Int { outline?.familyCount ?? manifests.count }

    /// The rows, and the bytes of all batches. Only a confirmed export has exact figures.
    var size: FamilyStatistics {
        outline?.estimate
            ?? FamilyStatistics(sum: manifests.map { FamilyStatistics(keys: $0.keys, bytes: $0.fileBytes) })
    }
}

/// A receiver's terms.
package struct ExportTerms: Sendable {
    /// Every receiver also supports the portable format.
    package var formats: [String]
    /// The number of receivers that will share the export. With 0, this one waits for the confirmation before it reads.
    package var receivers: Int
    /// The sender of a shard refuses unless it applies this index soon.
    package var indexMin: LogIndex = 0
    /// The other source replicas that export the shard.
    package var otherSenders: Set<ReplicaID> = []
    /// The receiver is on the sender's host. See `FileReference`.
    package var takesFiles: Bool = false

    package init(formats: [String], receivers: Int) { (self.formats, self.receivers) = (formats, receivers) }
}

package struct BatchID: Sendable, Hashable, Comparable {
    package var family: Int
    package var number: Int

    static let first: BatchID = BatchID(family: 0, number: 0)

    package init(family: Int, number: Int) { (self.family, self.number) = (family, number) }

    package static func < (left: Self, right: Self) -> Bool {
        (left.family, left.number) < (right.family, right.number)
    }

    func path(in directory: String) -> String { "\(directory)/\(family)-\(number)" }
}

extension FamilyStatistics {
    init(sum parts: [FamilyStatistics]) {
        self.init(
            keys: parts.reduce(0) { $0.addingClamped($1.keys) }, bytes: parts.reduce(0) { $0.addingClamped($1.bytes) })
    }
}
