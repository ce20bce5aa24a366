package import Engines
package import FlotillaPlacement
package import FlotillaServer

/// The configuration of `flotilla start`.
package struct HostOptions: Sendable {
    /// The addresses, the data directory and the certificates.
    package var gateway: ServeOptions
    package var join: [String] = []
    package var zone: String = ""
    /// `nil` keeps the engine of the directory.
    package var engine: EngineName?
    package var converts: Bool = false
    /// The host creates a cluster of its own, without `init`.
    package var initializesItself: Bool = false
    package let memory: HostMemory
    package var moved: AddressChanges = AddressChanges()
    /// `NAME=VALUE`, for the replicas on `engine`.
    package var engineOptions: [String] = []
    /// Flags for all replicas, for those of shard groups, and for those that serve Redis clients.
    package var nodeFlags: [String] = []
    package var groupFlags: [String] = []
    package var redisFlags: [String] = []
    /// Flags with which a client command uses the node certificate.
    package var clientFlags: [String] = []

    package init(gateway: ServeOptions, memory: HostMemory) { (self.gateway, self.memory) = (gateway, memory) }

    var address: String { gateway.address }
}
