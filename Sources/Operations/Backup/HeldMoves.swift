import Client
import FoundationEssentials
internal import Glibc
import Synchronization

/// A hold on moves, prolonged in the background for as long as this lives.
final class HeldMoves: Sendable {
    private let client: ControllerClient
    private let id: [UInt8]
    private let lost: LostHold
    private let prolonging: Task<Void, Never>

    /// Why the hold is no longer there.
    private final class LostHold: Sendable {
        let why = Mutex<ClientError?>(nil)
    }

    init(_ client: ControllerClient, lasts: Duration) async throws(ClientError) {
        var random = SystemRandomNumberGenerator()
        let id = (0..<16).map { _ in UInt8.random(in: .min ... .max, using: &random) }
        let holder = "backup create (process \(getpid()) on \(ProcessInfo.processInfo.hostName.prefix(100)))"
        _ = try await client.hold(id, holder: holder, lasts: lasts)
        let lost = LostHold()
        self.client = client
        self.id = id
        self.lost = lost
        prolonging = Task {
            while !Task.isCancelled {
                try? await Task.sleep(for: lasts / 4)
                if Task.isCancelled { return }
                do throws(ClientError) {
                    _ = try await client.prolong(id, lasts: lasts, patience: lasts / 4)
                } catch {
                    // Who isn't reached may be the next time. Whether that was in time the controller knows.
                    guard error.code == .failedPrecondition else { continue }
                    return lost.why.withLock { $0 = error }
                }
            }
        }
    }

    deinit { prolonging.cancel() }

    /// Throws once it is known that the hold was lost.
    func check() throws(ClientError) {
        if let why = lost.why.withLock({ $0 }) { throw why }
    }

    /// Ends it. Throws if it had ended before: then moves may have begun.
    func release() async throws(ClientError) {
        prolonging.cancel()
        _ = try await client.release(id)
    }
}
