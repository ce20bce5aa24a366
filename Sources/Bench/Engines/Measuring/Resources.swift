internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// What this process has used so far.
struct ResourceUse {
    /// User and system time of all threads.
    var cpuNanoseconds: UInt64
    /// `write_bytes` of /proc/self/io: the kernel counts a page when it is first made dirty, not when it reaches the
    /// disk, so a page that is written again before then counts once.
    var writtenBytes: UInt64
    /// Bytes passed to write system calls. Unlike `writtenBytes`, it does not grow with the size of the kernel's folios.
    var syscallBytes: UInt64
    /// Allocations, if the counter of scripts/bench engines is loaded.
    var allocations: UInt64?

    static var now: ResourceUse {
        ResourceUse(
            cpuNanoseconds: cpuNanosecondsNow(), writtenBytes: procNumber("/proc/self/io", "write_bytes:") ?? 0,
            syscallBytes: procNumber("/proc/self/io", "wchar:") ?? 0, allocations: AllocationCounter.count)
    }
}

func cpuNanosecondsNow() -> UInt64 {
    var usage = rusage()
    getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
    func nanoseconds(_ time: timeval) -> UInt64 { UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_usec) * 1_000 }
    return nanoseconds(usage.ru_utime) + nanoseconds(usage.ru_stime)
}

func nanosecondsNow() -> UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// Anonymous memory of this process: what can't be given back by dropping pages of files.
func anonymousBytesNow() -> UInt64 { (procNumber("/proc/self/status", "RssAnon:") ?? 0) * 1024 }

/// Bytes that this process has read from a block device, as opposed to the page cache.
func diskReadBytesNow() -> UInt64 { procNumber("/proc/self/io", "read_bytes:") ?? 0 }

/// The number behind a label in a file of /proc.
func procNumber(_ path: String, _ label: String) -> UInt64? {
    procNumber(in: procText(path), label)
}

package func procNumber(in text: String, _ label: String) -> UInt64? {
    for line in text.split(separator: "\n") where line.hasPrefix(label) {
        return line.dropFirst(label.count).split(whereSeparator: \.isWhitespace).first.flatMap { UInt64($0) }
    }
    return nil
}

func makeDirectory(_ path: String) throws {
    do throws(EngineError) { try makeDirectories(path, isPassing: true) } catch { throw BenchError("\(error)") }
}

func systemErrorText() -> String { String(cString: strerror(errno)) }
