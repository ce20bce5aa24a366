import Glibc
public import Keyspace
import NIOCore

/// Why a server can't listen; the sentence names the address and the remedy.
public struct ListenError: Error, CustomStringConvertible, Sendable {
    public var description: String
    package var isPortInUse: Bool = false

    public init(description: String) { self.description = description }
}

extension Address {
    /// Whether the host is an IPv4 or IPv6 address, or `localhost`.
    package var isIPAddress: Bool { isIPv4 || (try? SocketAddress(ipAddress: host, port: 0)) != nil }

    /// Finds out whether a server could listen here, and if not, why.
    public func checkIsFree() throws(ListenError) {
        guard (0...65_535).contains(port), let address = try? SocketAddress(ipAddress: numericHost, port: port) else {
            return
        }
        let descriptor = socket(address.protocol.rawValue, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var yes: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        // It must not listen: a child process that is starting holds a copy of the socket, which would keep the port.
        guard address.withSockAddr({ bind(descriptor, $0, socklen_t($1)) != 0 }) else { return }
        let code = errno
        let reason =
            switch code {
            case EADDRINUSE: "the port is in use; stop the process that has it, or choose another port"
            case EADDRNOTAVAIL:
                "this machine doesn't have that address; give one that it has (a node takes --listen IP:PORT)"
            case EACCES: "not permitted; choose a port above 1023"
            default: String(cString: strerror(code))
            }
        var error = ListenError(description: "can't listen on \(self): \(reason)")
        error.isPortInUse = code == EADDRINUSE
        throw error
    }
}
