internal import Engines
package import RaftLog

/// An export's batches in memory. It decides whether the sender waits for its receivers, or spills batches to files.
///
/// Waiting keeps an engine snapshot open, so it is charged to a budget. Once that is spent, the export runs at full speed.
package struct BatchWindow: Sendable {
    package enum Step: Sendable, Equatable {
        case produce
        /// Ask again at this time, or after a change.
        case wait(until: Milliseconds)
        /// A receiver still needs the oldest batch. Store it, and call `didSpill`.
        case spill(BatchID, [UInt8])
    }

    private static let budgetMax: Milliseconds = 1_000
    /// Receivers that read 4 MiB/s never spend the budget of a cheap snapshot.
    private static let bytesPerMillisecondMin: Int = 4 << 10
    /// The first batch stays this long for announced receivers.
    private static let joinTimeout: Milliseconds = 500

    package let bytesMax: Int
    private let joinDeadline: Milliseconds
    private var missingReceivers: Int
    private var batches: [(id: BatchID, bytes: [UInt8])] = []
    /// The batch that each receiver has requested last. It may request that one again.
    private var positions: [UInt64: BatchID] = [:]
    private var budget: Milliseconds = budgetMax
    private var waitingSince: Milliseconds?
    /// A receiver has read all batches, and waits for a slower one.
    private var delaysReceiver: Bool = false
    /// No batch has been discarded, so another receiver can start.
    package private(set) var isJoinable: Bool = true

    package init(bytesMax: Int, receivers: Int, now: Milliseconds) {
        (self.bytesMax, missingReceivers, joinDeadline) = (bytesMax, receivers, now + Self.joinTimeout)
    }

    package var receiverCount: Int { positions.count }
    package var isFull: Bool { batches.reduce(0) { $0 + ExportBatch.dataBytes($1.bytes) } >= bytesMax }
    package subscript(id: BatchID) -> [UInt8]? { batches.first { $0.id == id }?.bytes }

    package mutating func join(_ receiver: UInt64) {
        positions[receiver] = .first
        missingReceivers -= 1
    }

    package mutating func leave(_ receiver: UInt64) { positions[receiver] = nil }

    package mutating func request(_ id: BatchID, by receiver: UInt64) {
        positions[receiver] = positions[receiver].map { max($0, id) }
    }

    /// A receiver needs the manifests before it reads.
    package mutating func stopWaiting() { budget = 0 }

    /// - Parameter isSnapshotCheap: the open snapshot does not make the engine's files grow.
    package mutating func append(_ id: BatchID, _ bytes: [UInt8], isSnapshotCheap: Bool) {
        batches.append((id, bytes))
        guard !exchange(&delaysReceiver, with: false), isSnapshotCheap, budget > 0 else { return }
        budget = min(Self.budgetMax, budget + Milliseconds(ExportBatch.dataBytes(bytes) / Self.bytesPerMillisecondMin))
    }

    package mutating func didSpill() { batches.removeFirst() }

    package mutating func next(now: Milliseconds) -> Step {
        if let since = waitingSince.take() { budget -= min(budget, now - since) }
        while isFull, let oldest = batches.first {
            let isUnread = positions.values.contains { $0 <= oldest.id }
            if isUnread || (missingReceivers > 0 && now < joinDeadline) {
                guard budget > 0 else { return .spill(oldest.id, oldest.bytes) }
                waitingSince = now
                if let newest = batches.last, positions.values.contains(where: { $0 > newest.id }) {
                    delaysReceiver = true
                }
                return .wait(until: min(now + budget, isUnread ? .max : joinDeadline))
            }
            batches.removeFirst()
            isJoinable = false
        }
        return .produce
    }
}
