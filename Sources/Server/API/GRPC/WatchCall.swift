internal import Bytes
internal import Dispatch
internal import FlotillaListeners
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import Wire

/// The Watch service. Its only call is served on the event loop.
struct WatchService: RegistrableRPCService, SpeakingService {
    let hub: WatchHub

    var calls: [String: MakeCall] {
        [CallPath.watch: { [hub] in StreamCall(WatchCall(hub, $0, from: $1), budget: $0, greets: false) }]
    }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {}
}

/// One watch. The stream asks for an update only while its client reads, so nothing is queued here.
///
/// Only the stream's event loop uses it.
private final class WatchCall: StreamSpeaker, @unchecked Sendable {
    private static let memoryRetryDelay: DispatchTimeInterval = .milliseconds(50)
    /// After waiting this long for memory, a watcher closes the connection that holds most.
    private static let memoryWaitMax: DispatchTimeInterval = .seconds(10)

    private let hub: WatchHub
    private let account: StreamAccount
    private let caller: Caller
    private var bell: StreamBell?
    private var watcher: Watcher?
    private var memoryWait: (since: DispatchTime, retry: DispatchTime)?
    private(set) var status: CallStatus?

    init(_ hub: WatchHub, _ account: StreamAccount, from caller: Caller) {
        (self.hub, self.account, self.caller) = (hub, account, caller)
    }

    func begin(_ bell: StreamBell) { self.bell = bell }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        guard watcher == nil, let bell else { throw RPCError.notOneRequest }
        let (target, token, initial) = try WatchFrames.request(in: message)
        let opened = Watcher(target, from: token.map { .after($0) } ?? (initial ? .initial : .now), for: caller) {
            bell.ring()
        }
        watcher = opened
        hub.open(opened)
    }

    func heardAll(_ failure: RPCError?) {
        guard failure != nil || watcher == nil else { return }
        finish(failure ?? .notOneRequest)
        bell?.ring()
    }

    func speak(into message: inout ByteWriter) -> Bool {
        guard status == nil, let watcher, hasMemory() else { return false }
        do {
            guard let update = try hub.next(for: watcher) else { return false }
            WatchFrames.append(update, to: &message)
            return true
        } catch {
            if case .error(let cause) = error { finish(RPCError(cause)) } else { finish(WatchFrames.expired) }
            return false
        }
    }

    private func hasMemory() -> Bool {
        let evicts = memoryWait.map { $0.since + Self.memoryWaitMax <= .now() } ?? false
        guard evicts ? account.ledger.refuses(account.holder) : account.isFull else {
            memoryWait = nil
            return true
        }
        if memoryWait.map({ $0.retry <= .now() }) ?? true {
            let retry = DispatchTime.now() + Self.memoryRetryDelay
            memoryWait = (memoryWait?.since ?? .now(), retry)
            DispatchQueue.global().asyncAfter(deadline: retry) { [bell] in bell?.ring() }
        }
        return false
    }

    private func finish(_ failure: RPCError) {
        status = status ?? .failed(failure)
        watcher.map(hub.close)
    }

    func end() {
        watcher.take().map(hub.close)
        bell = nil
    }
}
