internal import Glibc
package import NIOCore

/// TCP keepalive. A listener drops a connection whose peer has been unreachable for `timeoutSeconds`.
enum Keepalive {
    static let (idleSeconds, intervalSeconds, probes): (Int, Int, Int) = (15, 5, 3)
    static var timeoutSeconds: Int { idleSeconds + intervalSeconds * probes }

    static func option(_ name: Int32) -> ChannelOptions.Types.SocketOption { .tcpOption(.init(rawValue: name)) }
}

/// The kernel's view of a TCP connection. Call these on the channel's event loop.
extension Channel {
    /// Keepalive pauses while data is unacknowledged. This applies its timeout then too, and to a peer that stops reading.
    package func limitUnacknowledgedTime() {
        try? syncOptions?.setOption(Keepalive.option(TCP_USER_TIMEOUT), value: Keepalive.timeoutSeconds * 1_000)
    }

    /// Closing a socket with unread input resets the connection and discards these bytes.
    package var hasUnacknowledgedBytes: Bool {
        // Field 5 is SK_MEMINFO_WMEM_QUEUED; see sock_diag(7).
        let memory: SIMD8<UInt32>? = socketOption {
            $0.unsafeGetSocketOption(level: .socket, name: .init(rawValue: SO_MEMINFO))
        }
        return memory?[5] ?? 0 > 0 || (try? syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 > 0
    }

    /// A reset also empties the send queue, so check this after `hasUnacknowledgedBytes`.
    package var isReset: Bool { socketOption { $0.getTCPInfo() }.map { Int($0.tcpi_state) == TCP_CLOSE } ?? true }

    /// The time between the peer's last data and its last segment, even if this process was paused meanwhile.
    package var silentMilliseconds: UInt64 {
        guard let info = socketOption({ $0.getTCPInfo() }) else { return 0 }
        return UInt64(info.tcpi_last_data_recv - min(info.tcpi_last_data_recv, info.tcpi_last_ack_recv))
    }

    /// The time since the peer's last data arrived, or since it connected.
    package var dataAgeMilliseconds: UInt64 { UInt64(socketOption { $0.getTCPInfo() }?.tcpi_last_data_recv ?? 0) }

    /// On the event loop, the future is already complete.
    private func socketOption<Value>(_ read: (any SocketOptionProvider) -> EventLoopFuture<Value>) -> Value? {
        var value: Value?
        (self as? any SocketOptionProvider).map(read)?.assumeIsolated().whenSuccess { value = $0 }
        return value
    }
}
