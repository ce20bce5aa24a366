package import ArgumentParser
internal import FoundationEssentials

package var endpointsHelp: ArgumentHelp {
    "The addresses of some hosts, HOST:PORT,… (default: FLOTILLA_ENDPOINTS, else localhost:50051 to 50053)."
}

/// The value of `--endpoints`, or else FLOTILLA_ENDPOINTS, or else the ports of a local cluster. An empty option is an
/// error, so that an unset shell variable does not select another cluster.
package func clusterEndpoints(_ given: String?) throws(ValidationError) -> [String] {
    if let given { return try addressList(given, "--endpoints") }
    if let variable = ProcessInfo.processInfo.environment["FLOTILLA_ENDPOINTS"], !variable.isEmpty {
        return try addressList(variable, "FLOTILLA_ENDPOINTS")
    }
    return ["localhost:50051", "localhost:50052", "localhost:50053"]
}
