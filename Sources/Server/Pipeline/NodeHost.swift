internal import Client
internal import Dispatch
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaPipeline
internal import Keyspace
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import RaftHost
internal import Synchronization

/// Gives the request pipeline the real clocks, and a client of the cluster for forwarding.
final class NodeHost: PipelineHost {
    private static let largeBytesMin: Int = 512 << 10

    /// A group node shares its shard map with it, so that forwarding works during a controller outage.
    let forwarder: FlotillaClient
    let pauses: PauseDetector = .process
    /// Serial, which bounds their memory. The memory budget counts the input of queued jobs.
    private let queues: (small: DispatchQueue, large: DispatchQueue) = (
        DispatchQueue(label: "small-jobs"), DispatchQueue(label: "large-jobs")
    )
    private let log: Logger
    private let access: AccessControl
    private let readClusterID: @Sendable () -> [UInt8]

    init(_ options: ServeOptions, access: AccessControl, log: Logger, clusterID: @escaping @Sendable () -> [UInt8]) {
        (self.access, self.log, readClusterID) = (access, log, clusterID)
        PauseDetector.log.withLock { $0 = log }
        var clientOptions = FlotillaClient.Options()
        clientOptions.security = options.clientSecurity
        let stored = ControllerContact.storedMembers(in: options.directory).filter { !options.controllers.contains($0) }
        forwarder = FlotillaClient(
            endpoints: options.isController ? options.cluster : options.controllers + stored, options: clientOptions)
    }

    var nanoseconds: UInt64 { HostClock.nanoseconds() }
    var wallTime: UInt64 { HostClock.wall() }
    var authorizer: Authorizer { access.authorizer }
    var clusterID: [UInt8] { readClusterID() }

    func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse) -> Void) {
        forwarder.forward(request, done: done)
    }

    func withRoutes(_ done: @escaping @Sendable (FlotillaClientCore.RoutingTable) -> Void) {
        forwarder.withRoutes(done)
    }

    func offload(bytes: Int, _ body: @escaping @Sendable () -> Void) {
        (bytes < Self.largeBytesMin ? queues.small : queues.large).async(execute: body)
    }

    func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void) {
        DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(Int(milliseconds)), execute: body)
    }

    func afterTurn(delay: UInt64, _ body: @escaping @Sendable () -> Void) {
        guard let loop = MultiThreadedEventLoopGroup.currentEventLoop else {
            return delay == 0 ? body() : after(milliseconds: 1 + delay / 1_000_000, body)
        }
        if delay == 0 { loop.execute(body) } else { loop.scheduleTask(in: .nanoseconds(Int64(delay)), body) }
    }

    func reportLoss(from key: [UInt8], because reason: String) {
        log.error("undelivered elements of the key \(quoted(key)) may be lost: \(reason)")
    }
}

extension Caller {
    convenience init(_ principal: Principal = .anonymous, origin: SessionOrigin, timeoutNanoseconds: UInt64?) {
        let deadline = timeoutNanoseconds.map { HostClock.nanoseconds() + min($0, 1 << 62) }
        self.init(principal, origin: origin, deadline: deadline) { HostClock.nanoseconds() }
    }
}
