internal import Keyspace

/// Authorize stage.
extension RequestPipeline {
    /// Every caller has all permissions.
    func authorize(_ request: Request) -> KvError? { nil }
}
