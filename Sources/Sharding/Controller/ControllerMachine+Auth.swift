internal import Engines
internal import FlotillaAuth
internal import Keyspace
internal import RaftLog

extension ControllerMachine {
    /// Changes the users and roles, or returns why not.
    static func apply(_ change: AuthChange, in context: inout ApplyContext) throws(EngineError) -> ControllerRefusal? {
        let policy: AuthPolicy = try AuthPolicy(in: context)
        do throws(KvError) {
            AuthPolicy.store(row: try policy.applying(change).row, in: &context)
            return nil
        } catch {
            let kind: ControllerRefusal.Kind =
                switch error.code {
                case .invalidArgument: .invalid
                case .notFound: .notFound
                default: .precondition
                }
            return ControllerRefusal(kind, error.message)
        }
    }
}
