internal import NIOCore
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

#if canImport(Glibc)
    let streamSocketType: CInt = CInt(SOCK_STREAM.rawValue)
#else
    let streamSocketType: CInt = SOCK_STREAM
#endif

/// Resolves host names with `getaddrinfo`, each query on its own thread. NIO's resolver uses one serial queue, on
/// which a name that times out delays all other names.
///
/// Concurrent callers for one name share a lookup. A query cannot be cancelled, so a slow one is repeated in
/// parallel, and the first result counts.
enum HostLookup {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private struct Lookup {
        var waiters: [EventLoopPromise<[SocketAddress]>] = []
        var threads: Int = 0
        /// Identifies the current waiters. Results of queries that began before them are outdated.
        var round: UInt64 = 0
    }

    private final class Query {
        let host: String
        let round: UInt64

        init(_ host: String, _ round: UInt64) { (self.host, self.round) = (host, round) }
    }

    private static let repeatInterval: TimeAmount = .seconds(1)
    /// Covers glibc's default of two attempts of 5 s on each of three name servers.
    private static let threadsPerHostMax: Int = 32

    private static let lookups: Mutex<[String: Lookup]> = Mutex([:])
    private static let rounds: Atomic<UInt64> = Atomic(0)

    /// The addresses have port 0.
    static func addresses(of host: String, on loop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
        let promise: EventLoopPromise<[SocketAddress]> = loop.makePromise()
        let round: UInt64 = rounds.add(1, ordering: .relaxed).newValue
        lookups.withLock { lookups in
            lookups[host, default: Lookup()].waiters.append(promise)
            if lookups[host]?.waiters.count == 1 { lookups[host]?.round = round }
        }
        query(host, round, on: loop)
        return promise.futureResult
    }

    private static func query(_ host: String, _ round: UInt64, on loop: any EventLoop) {
        let hasThread: Bool? = lookups.withLock { lookups in
            guard let lookup = lookups[host], lookup.round == round, !lookup.waiters.isEmpty else { return nil }
            guard lookup.threads < threadsPerHostMax else { return false }
            lookups[host]?.threads += 1
            return true
        }
        guard let hasThread else { return }
        loop.scheduleTask(in: repeatInterval) { query(host, round, on: loop) }
        if hasThread { start(Query(host, round)) }
    }

    private static func start(_ query: Query) {
        let retained: Unmanaged<Query> = Unmanaged.passRetained(query)
        #if canImport(Glibc)
            var thread = pthread_t()
        #else
            var thread: pthread_t?
        #endif
        let code = pthread_create(&thread, nil, { HostLookup.run($0) }, retained.toOpaque())
        guard code == 0, let started = thread as pthread_t? else {
            retained.release()
            return finish(query, .failure(Failure(description: "can't start a thread to resolve \(query.host)")))
        }
        pthread_detach(started)
    }

    private static func run(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        guard let argument else { return nil }
        let query = Unmanaged<Query>.fromOpaque(argument).takeRetainedValue()
        finish(query, Result { try resolve(query.host) })
        return nil
    }

    private static func finish(_ query: Query, _ result: Result<[SocketAddress], any Error>) {
        let (host, round): (String, UInt64) = (query.host, query.round)
        let waiters: [EventLoopPromise<[SocketAddress]>] = lookups.withLock { lookups in
            guard var lookup: Lookup = lookups[host] else { return [] }
            lookup.threads -= 1
            defer { lookups[host] = lookup.threads == 0 && lookup.waiters.isEmpty ? nil : lookup }
            return lookup.round == round ? exchange(&lookup.waiters, with: []) : []
        }
        for waiter in waiters { waiter.completeWith(result) }
    }

    private static func resolve(_ host: String) throws -> [SocketAddress] {
        var hints: addrinfo = addrinfo()
        hints.ai_socktype = streamSocketType
        var list: UnsafeMutablePointer<addrinfo>?
        let code: Int32 = getaddrinfo(host, nil, &hints, &list)
        guard code == 0, let list else {
            throw Failure(description: "can't resolve \(host): \(String(cString: gai_strerror(code)))")
        }
        defer { freeaddrinfo(list) }
        return sequence(first: list.pointee) { $0.ai_next?.pointee }.compactMap { entry -> SocketAddress? in
            guard let address = UnsafeRawPointer(entry.ai_addr) else { return nil }
            switch entry.ai_family {
            case AF_INET: return SocketAddress(address.load(as: sockaddr_in.self), host: host)
            case AF_INET6: return SocketAddress(address.load(as: sockaddr_in6.self), host: host)
            default: return nil
            }
        }
    }
}
