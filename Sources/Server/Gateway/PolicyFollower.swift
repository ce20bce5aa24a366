internal import FlotillaAuth
internal import FlotillaTransfer
internal import Keyspace
internal import Logging

/// Loads a gateway's users and roles, and keeps them current if it misses the controller's push.
struct PolicyFollower: Sendable {
    private let state: GatewayState
    private let locator: ControllerLocator
    private let controllerCalls: AuthCalls
    private let groupCalls: AuthCalls

    init(_ state: GatewayState, _ locator: ControllerLocator) {
        (self.state, self.locator) = (state, locator)
        controllerCalls = AuthCalls(security: state.options.outgoing)
        groupCalls = AuthCalls(security: state.options.outgoing)
    }

    /// Makes one attempt, so that a restarted host need not refuse its first clients.
    func preload() async { try? await fetch(fromController: locator.leader()) }

    /// Returns when the task is cancelled, or at once without TLS.
    func run() async {
        guard state.options.tls != nil else { return }
        var leader: String?
        repeat {
            if leader == nil { leader = await locator.leader() }
            do { try await fetch(fromController: leader) } catch {
                state.log.debug("loading users and roles: \(reason(of: error))")
                leader = nil
                try? await fetchFromGroup()
            }
        } while (try? await Task.sleep(for: .milliseconds(state.access.authorizer.isConfirmed ? 1_000 : 100))) != nil
    }

    /// The controller's policy applies even if it is older, as after a forced recovery.
    private func fetch(fromController leader: String?) async throws {
        let known = state.access.authorizer
        let changed = try await controllerCalls.fetchPolicy(
            of: .controller, in: state.clusterID, at: leader.map { [$0] } ?? [], known: known.row)
        guard changed != nil || !known.isConfirmed else { return }
        _ = state.access.replace(known, with: changed ?? known.policy, confirms: true)
    }

    /// Any group may be down, so each attempt takes a random one.
    private func fetchFromGroup() async throws {
        guard let (gid, group) = state.map?.groups.randomElement() else { return }
        let known = state.access.authorizer
        let changed = try await groupCalls.fetchPolicy(
            of: gid, in: state.clusterID, at: group.addresses, known: known.row)
        state.access.offer(changed ?? known.policy, confirms: true)
    }
}
