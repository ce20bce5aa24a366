internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// Finds the ports of the process that has locked a data directory, through /proc.
enum RunningServer {
    /// The state column of /proc/net/tcp.
    private static let listening: Substring = "0A"

    /// False if the directory is not in use, or if its process does not listen on the port. True also if that process
    /// is hidden from this one.
    static func mayListen(on port: Int, in directory: String) -> Bool {
        guard isLocked(directory) else { return false }
        let path = URL(filePath: directory).resolvingSymlinksInPath().path
        let others = (directoryEntries("/proc") ?? []).filter { Int32($0).map { $0 != getpid() } ?? false }
        let holders = others.map(openFiles).filter { $0.contains(path) }
        return holders.isEmpty || holders.contains { !$0.isDisjoint(with: sockets(listeningOn: port)) }
    }

    private static func isLocked(_ directory: String) -> Bool {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // A file system without directory locks cannot tell.
        return flock(descriptor, LOCK_SH | LOCK_NB) != 0
    }

    private static func openFiles(of process: String) -> Set<String> {
        let directory = "/proc/\(process)/fd"
        return Set(
            (directoryEntries(directory) ?? []).compactMap {
                try? FileManager.default.destinationOfSymbolicLink(atPath: "\(directory)/\($0)")
            })
    }

    private static func sockets(listeningOn port: Int) -> [String] {
        ["tcp", "tcp6"].flatMap { lines(of: "/proc/self/net/\($0)") }.compactMap { line in
            let columns = line.split(separator: " ")
            guard columns.count > 9, columns[3] == listening, Int(columns[1].suffix(4), radix: 16) == port else {
                return nil
            }
            return "socket:[\(columns[9])]"
        }
    }

    /// Files in /proc report no size, and each read returns at most a page.
    private static func lines(of path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var (lines, buffer) = ([String](), [CChar](repeating: 0, count: 512))
        while fgets(&buffer, 512, file) != nil {
            lines.append(String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))
        }
        return lines
    }
}
