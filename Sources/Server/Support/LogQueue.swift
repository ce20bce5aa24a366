internal import Engines
internal import FlotillaSystem
internal import Glibc
internal import Synchronization

/// Writes log lines on its own thread, so that a full pipe or a stalled disk blocks no caller.
package final class LogQueue: @unchecked Sendable {
    private struct State {
        var lines: [[UInt8]] = []
        var bytes: Int = 0
        var hasThread: Bool = false
    }

    package static let standardError: LogQueue = LogQueue(descriptor: STDERR_FILENO)

    private let descriptor: Int32
    private let bytesMax: Int
    private let state: Mutex<State> = Mutex(State())
    private let wakeup: UnsafeMutablePointer<sem_t> = .allocate(capacity: 1)
    private let unwritten: Atomic<Int> = Atomic(0)
    private let dropped: Atomic<UInt64> = Atomic(0)

    /// The queue and its thread last until the process ends.
    ///
    /// - Parameter bytesMax: limits the waiting lines. The thread may hold as many again.
    package init(descriptor: Int32, bytesMax: Int = 1 << 20) {
        (self.descriptor, self.bytesMax) = (descriptor, bytesMax)
        sem_init(wakeup, 0, 0)
    }

    /// Lines that did not fit or could not be written.
    package var droppedLines: UInt64 { dropped.load(ordering: .relaxed) }

    /// A full queue drops its older half, because the last lines explain an exit.
    package func append(_ line: String) {
        let bytes = Array(line.utf8)
        let wasEmpty = state.withLock { state in
            let wasEmpty = state.lines.isEmpty
            while state.bytes + bytes.count > bytesMax, !state.lines.isEmpty {
                let count = (state.lines.count + 1) / 2
                state.bytes -= state.lines.prefix(count).reduce(0) { $0 + $1.count }
                state.lines.removeFirst(count)
                dropped.add(UInt64(count), ordering: .relaxed)
                unwritten.subtract(count, ordering: .releasing)
            }
            state.lines.append(bytes)
            state.bytes += bytes.count
            unwritten.add(1, ordering: .relaxed)
            // After a failure, the next line tries again.
            if !state.hasThread { state.hasThread = (try? HostThread.detach(name: "log") { self.run() }) != nil }
            return wasEmpty
        }
        if wasEmpty { sem_post(wakeup) }
    }

    /// Returns whether the queue became empty in time. It takes no lock, so a signal handler may call it.
    @discardableResult
    package func flush(within timeout: Duration = .seconds(1)) -> Bool {
        let deadline = ContinuousClock.now + timeout
        while unwritten.load(ordering: .acquiring) > 0 {
            guard .now < deadline else { return false }
            poll(nil, 0, 1)
        }
        return true
    }

    private func run() {
        while true {
            sem_wait(wakeup)
            for line in state.withLock({ exchange(&$0, with: State(hasThread: true)).lines }) {
                if !write(line[...]) { dropped.add(1, ordering: .relaxed) }
                unwritten.subtract(1, ordering: .releasing)
            }
        }
    }

    private func write(_ line: ArraySlice<UInt8>) -> Bool {
        var rest = line
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count > 0 {
                rest = rest.dropFirst(count)
                continue
            }
            guard count < 0, errno == EAGAIN || errno == EINTR else { return false }
            var writable = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            poll(&writable, 1, -1)
        }
        return true
    }
}
