internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaScripting

extension RedisDesk {
    /// The reply to `SCRIPT LOAD`.
    func checkScript(_ source: [UInt8]) async -> RESPValue {
        let problem: Reply? = await withCheckedContinuation { continuation in
            if !group.scripts.enqueue(.check(source) { continuation.resume(returning: $0) }, pipeline, group) {
                continuation.resume(returning: .error("TRYAGAIN too many scripts are waiting"))
            }
        }
        let name: String = ScriptCache.name(of: source)
        guard case .error(let text)? = problem else { return .string(name) }
        group.scripts.cache.remove(name)
        return .error(text)
    }
}
