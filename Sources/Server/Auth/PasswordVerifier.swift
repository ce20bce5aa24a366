internal import Bytes
internal import Dispatch
internal import FlotillaAuth
internal import FlotillaHashing
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Runs the decisions of a `LoginTable`. Hashes are computed one at a time, so logins use at most one core.
final class PasswordVerifier: Sendable {
    typealias Completion = @Sendable (KvError?) -> Void

    private static let throttled: KvError = KvError(
        denial: .unauthenticated, "too many failed logins from this address; retry in a few seconds")
    private static let busy: KvError = KvError(.busy, "too many logins are pending; retry", retryAfterMilliseconds: 500)

    private let table: Mutex<LoginTable<Completion>> = Mutex(LoginTable())
    private let fingerprintKey: [UInt8] = Hashing.randomBytes(32)
    private let queue: DispatchQueue = DispatchQueue(label: "passwords")

    /// Calls `completion` once: before returning, or later on another thread.
    func verify(
        _ credentials: Credentials, against stored: PasswordHash?, from address: String,
        completion: @escaping Completion
    ) {
        let hash: PasswordHash = stored ?? .decoy
        let attempt: [UInt8] = ByteWriter.bytes { writer in
            writer.string(credentials.user)
            writer.blob(hash.salt)
            writer.blob(credentials.password)
        }
        let fingerprint = Hashing.hmacSHA256(attempt, key: fingerprintKey)
        let decision: LoginTable<Completion>.Decision = table.withLock {
            $0.begin(
                fingerprint, user: stored == nil ? nil : credentials.user, address: address, now: HostClock.monotonic(),
                waiter: completion)
        }
        switch decision {
        case .accepted: completion(nil)
        case .rejected: completion(Credentials.rejection)
        case .throttled: completion(Self.throttled)
        case .busy: completion(Self.busy)
        case .wait: break
        case .verify:
            queue.async { [self] in
                let isCorrect: Bool = hash.matches(credentials.password)
                for waiter in table.withLock({ $0.finish(fingerprint, isCorrect: isCorrect) }) {
                    waiter(isCorrect ? nil : Credentials.rejection)
                }
            }
        }
    }
}
