internal import Client
internal import FlotillaAuth
internal import FlotillaBackup
package import FlotillaPlacement
internal import FlotillaSystem
package import FlotillaTransfer

/// The requests of `flotilla init`. Each is repeated while the hosts are unavailable, until the deadline.
package struct ClusterCreation {
    private let cluster: ClusterProbe
    private let ifNeeded: Bool

    /// - Parameter ifNeeded: if the cluster exists, a request returns `nil` instead of failing.
    package init(_ cluster: ClusterProbe, ifNeeded: Bool) { (self.cluster, self.ifNeeded) = (cluster, ifNeeded) }

    /// Has the first endpoint that finds the target write the state at a point as a backup.
    package func replay(_ target: BackupLocation, to point: RestorePoint) async throws -> BackupLocation? {
        let deadline = ContinuousClock.now + cluster.deadline
        var addresses = cluster.addresses[...]
        while let address = addresses.first {
            do {
                let response = try await BackupTask(.replay(point), at: target).send(
                    to: address, by: cluster.makeStatusClient())
                if let problem = response.problem { throw BackupError(TerminalText.line("\(address): \(problem)")) }
                for text in response.notes ?? [] { cluster.warn(TerminalText.line(text)) }
                if let backup = response.backups?.first { return backup.location }
                addresses.removeFirst()
            } catch let error as ClientError {
                if ifNeeded, InitSurvey.isAlreadyInitialized(error.message) { return nil }
                guard error.code == .unavailable, .now < deadline else { throw error }
                try await Task.sleep(for: .milliseconds(200))
            }
        }
        throw BackupError(
            "no host in --endpoints finds a backup at \(target); give a schedule's target, and a host that can read it")
    }

    package func initialize(_ request: InitRequest) async throws -> InitResponse? {
        let client = cluster.makeStatusClient()
        let timeout = cluster.deadline
        let deadline = ContinuousClock.now + timeout
        while true {
            do {
                return try await client.initialize(
                    request, at: cluster.addresses[0],
                    timeout: request.from == nil ? max(timeout, .seconds(30)) : BackupWorker.timeLimit)
            } catch let error as ClientError {
                if ifNeeded, InitSurvey.isAlreadyInitialized(error.message) { return nil }
                guard error.code == .unavailable, .now < deadline else { throw error }
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    /// Makes the caller an admin, and returns its name. Returns `nil` if authentication is already enabled.
    package func enableAuthentication() async throws -> String? {
        let controller = cluster.makeController()
        let status = try await controller.authStatus()
        guard !status.isEnabled else { return nil }
        let user = status.rights.user
        let exists = try await controller.usersAndRoles().users.contains { $0.name == user }
        _ = try await controller.change(
            exists ? .grantRoles(user: user, ["admin"]) : .addUser(user, password: [], roles: ["admin"]))
        _ = try await controller.change(.enable(force: false))
        return user
    }
}
