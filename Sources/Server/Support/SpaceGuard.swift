internal import Engines
internal import FlotillaSharding
internal import Logging
internal import RaftHost
internal import Synchronization

/// Keeps a node from filling its disk to the last byte.
///
/// With little room left new values are refused and deletes are still taken. If the disk fills up nevertheless (others
/// write to it too), a reserve is given up, which lets deletes through; it is set aside anew once there is room.
package final class SpaceGuard: Sendable {
    /// Below this puts are refused. What is on its way needs room too, and so does the engine's own work.
    private let lowBytes: UInt64
    /// Above this they are taken again, and the reserve is made.
    private let enoughBytes: UInt64
    /// Between looks when room is short, in milliseconds.
    private static let pauseMin: UInt64 = 200
    private static let pauseMax: UInt64 = 1_000
    /// No disk is filled faster, in a millisecond.
    private static let fillBytes: UInt64 = 4 << 20

    private let directory: NodeDirectory
    private let engine: any StorageEngine
    private let log: Logger
    private let short = Atomic<Bool>(false)
    /// For transfers.
    let room: DiskRoom
    private let shortages = Mutex(Shortages())

    init(_ directory: NodeDirectory, _ engine: any StorageEngine, log: Logger) {
        self.directory = directory
        self.engine = engine
        self.log = log
        let lowBytes = NodeDirectory.reserveBytes + engine.capabilities.headroomBytes
        self.lowBytes = lowBytes
        room = DiskRoom { Self.room(directory, beside: lowBytes) }
        enoughBytes = lowBytes + 2 * NodeDirectory.reserveBytes
        directory.makeReserve()
    }

    /// New values should be refused.
    var isShort: Bool { short.load(ordering: .relaxed) }

    /// Whether there is room for more at all.
    var hasRoom: Bool { Self.room(directory, beside: lowBytes).map { $0 > 0 } ?? true }

    private static func room(_ directory: NodeDirectory, beside lowBytes: UInt64) -> UInt64? {
        directory.freeBytes.map { $0 - min($0, lowBytes) }
    }

    /// An offer was refused that would have taken so many bytes.
    func noteShortage(of what: ExportQuestion, taking bytes: UInt64) {
        shortages.withLock { $0.note(what, takes: bytes, now: HostClock.monotonic()) }
    }

    /// Why nobody is to be asked for it now; `nil`: it may fit.
    func obstacle(to what: ExportQuestion) -> String? {
        let left = room.promise { ($0, 0) }.result
        return shortages.withLock { $0.obstacle(to: what, room: left, now: HostClock.monotonic()) }
    }

    /// A write found no room. Called from the thread that will try again.
    func noteFull() {
        directory.releaseReserve()
        set(true)
    }

    /// How often the engine is asked to give back what deletes have freed, while room is short, in rounds.
    private static let compactionRounds = 25

    /// Until the next look, in milliseconds: a disk that is far from full can't be full soon.
    package static func pause(free: UInt64, enough: UInt64) -> UInt64 {
        min(max(pauseMin, (free - min(free, enough)) / fillBytes), pauseMax)
    }

    /// - Parameter makeRoom: removes what can be done without.
    func run(makeRoom: @Sendable () -> Void) async {
        var (round, pause) = (0, Self.pauseMin)
        while !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(Int64(pause)))
            pause = Self.pauseMin
            round += 1
            if isShort, round % Self.compactionRounds == 0 {
                // Compacting takes room before it gives room.
                directory.releaseReserve()
                let engine = engine
                do { try await offload { try engine.compact() } } catch { log.warning("compacting: \(error)") }
            }
            guard let free = directory.freeBytes else { continue }
            if free >= enoughBytes {
                directory.makeReserve()
                set(false)
                pause = Self.pause(free: free, enough: enoughBytes)
                continue
            }
            makeRoom()
            // Files that don't shrink hold room for new rows all the same.
            let engine = engine
            let reusable = (try? await offload { try engine.statistics().reusableBytes }) ?? 0
            if free + reusable < lowBytes { set(true) } else if free + reusable >= enoughBytes { set(false) }
        }
    }

    private func set(_ isShort: Bool) {
        guard short.exchange(isShort, ordering: .relaxed) != isShort else { return }
        if isShort {
            log.error(
                "the disk of \(directory.path) is nearly full; only deletes are accepted until space is freed"
            )
        } else {
            log.info("disk space is available again in \(directory.path)")
        }
    }
}
