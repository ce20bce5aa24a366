internal import FlotillaAuth
internal import FlotillaDataModel

extension Command {
    static let scripts: [Command] = [
        script("script", -2, .authenticated, "Manages the script cache.").with(
            management)
    ]

    private static let management: [Command] = [
        script("script|load", 3, .authenticated, "Compiles and caches a script.") { words in
            .ask(.checkScript(try words.cacheScript()))
        },
        script("script|exists", -3, .authenticated, "Tests whether scripts are cached.") { words in
            .say(.array(try words.rest().map { .flag(words.script(named: $0) != nil) }))
        },
        script("script|flush", -2, .admin, "Empties the cache.") { words in
            let mode: String = words.remaining == 0 ? "SYNC" : try words.keyword()
            guard mode == "SYNC" || mode == "ASYNC", words.remaining == 0 else { throw ReplyError.syntax }
            words.scripts?.removeAll()
            return .ask(.flushScripts)
        },
        script("script|kill", 2, .admin, "Returns NOTBUSY, because scripts end at their limits.") { _ in
            .say(.error("NOTBUSY Scripts cannot be killed; they end at their limits."))
        },
    ]

    private static func script(
        _ name: String, _ arity: Int, _ permission: Permission, _ summary: String,
        make: Handler? = nil
    ) -> Command {
        Command(name, arity, permission, ["noscript"], group: "scripting", summary, make: make)
    }
}
