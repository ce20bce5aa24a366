internal import FlotillaSystem
internal import Synchronization

/// The one owner of a node's files on their way: exports until they are read, transfers until they are loaded. What is
/// left in it belongs to nobody, and goes when the directory is opened the next time, but for fetches that may go on.
public final class StagingArea: Sendable {
    public let path: String
    private let serial = Atomic<UInt64>(0)
    private static let resumablePrefix = "incoming-"
    private let leftovers = Mutex<[String]>([])

    public init(_ path: String) { self.path = path }

    /// Before anybody uses it.
    func empty() throws(EngineError) {
        for name in directoryEntries(path) ?? [] {
            if name.hasPrefix(Self.resumablePrefix) {
                leftovers.withLock { $0.append(name) }
            } else {
                removeTree("\(path)/\(name)", itself: true)
            }
        }
        try makeDirectories(path, isPassing: true)
    }

    /// A directory for what `name` stands for: the one that was left for it, also by an earlier process, as it is; or a new one.
    public func resume(_ name: String) throws(EngineError) -> String {
        let prefix = Self.prefix(name)
        let left = leftovers.withLock { names in names.firstIndex { $0.hasPrefix(prefix) }.map { names.remove(at: $0) }
        }
        let directory = "\(path)/\(left ?? prefix + String(UInt64.random(in: 0...UInt64.max), radix: 36))"
        try makeDirectories(directory, isPassing: true)
        return directory
    }

    /// Leaves a directory of `resume` for whoever goes on with it.
    public func leave(_ directory: String) {
        leftovers.withLock { $0.append(String(directory.dropFirst(path.count + 1))) }
    }

    /// Removes what has been left and not resumed, unless it is for one of the names.
    public func removeLeftovers(but wanted: [String]) {
        let isWanted = { (left: String) in wanted.contains { left.hasPrefix(Self.prefix($0)) } }
        let gone = leftovers.withLock { names in exchange(&names, with: names.filter(isWanted)).filter { !isWanted($0) }
        }
        for name in gone { removeSoon("\(path)/\(name)") }
    }

    private static func prefix(_ name: String) -> String { "\(resumablePrefix)\(name)-" }

    /// A new, empty directory, which nobody else is given while the process lives.
    public func make(_ kind: String) throws(EngineError) -> String {
        let directory = "\(path)/\(kind)-\(serial.add(1, ordering: .relaxed).newValue)"
        try makeDirectories(directory, isPassing: true)
        return directory
    }

    /// Removes a directory of `make` or `resume` with everything in it; what can't be removed stays for the next start.
    public func remove(_ directory: String) { removeTree(directory, itself: true) }

    /// The same beside those who are served: neither the caller nor a sync on this disk waits for it.
    public func removeSoon(_ directory: String) {
        let work: @Sendable () -> Void = { GradualRemoval.remove(directory: directory) }
        do { try HostThread.detach(name: "remover", work) } catch { work() }
    }
}
