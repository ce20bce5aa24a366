internal import Dispatch
internal import Glibc
internal import Synchronization

/// What asks this process to end (SIGINT, SIGTERM, SIGHUP), heard so that it can tidy up or say how far it has come.
package final class SignalWatch {
    /// Dispatch releases a cancelled source's closure later, which may be after the process has exited.
    private final class Handler: Sendable {
        let body: Mutex<(@Sendable (Int32) -> Void)?> = Mutex(nil)
    }

    private static let numbers: [Int32] = [SIGINT, SIGTERM, SIGHUP]
    /// SIG_IGN, as a number.
    private static let ignored = 1
    private let handler: Handler = Handler()
    private var watched: [Int32] = []
    private var sources: [any DispatchSourceSignal] = []

    /// - Parameter heard: gets the signal's number, on a thread of the system's.
    package init(_ heard: @escaping @Sendable (Int32) -> Void) {
        handler.body.withLock { $0 = heard }
        for number in Self.numbers {
            // Whoever started us wants it ignored, as nohup does.
            if Self.isIgnored(number) { continue }
            watched.append(number)
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler { [handler] in handler.body.withLock { $0 }?(number) }
            source.resume()
            sources.append(source)
        }
    }

    package static func isIgnored(_ number: Int32) -> Bool {
        var action = sigaction()
        sigaction(number, nil, &action)
        return unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self) == ignored
    }

    /// Restores the default actions, and releases the closure with the objects that it has captured.
    package func end() {
        handler.body.withLock { $0 = nil }
        for source in sources { source.cancel() }
        for number in watched { signal(number, SIG_DFL) }
    }
}
