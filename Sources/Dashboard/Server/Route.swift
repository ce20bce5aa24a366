internal import FlotillaAuth

/// The dashboard's routes. The compiler requires a permission for each.
enum Route: String {
    case health = "/healthz"
    case dashboard = "/api/dashboard"
    case topology = "/api/topology"
    case hosts = "/api/hosts"
    case metrics = "/api/metrics"
    case moves = "/api/moves"
    case events = "/api/events"
    case history = "/api/history"
    case stream = "/api/stream"
    case plan = "/api/plan"
    case getKey = "/api/keys/get"
    case scanKeys = "/api/keys/scan"
    case keyItems = "/api/keys/items"
    case session = "/api/session"
    case logout = "/api/actions/logout"
    case moveShard = "/api/actions/move"
    /// `/api/shards/N/content`
    case shardContent
    case unknownAPI
    case page

    init(path: String) {
        let parts: [Substring] = path.split(separator: "/", omittingEmptySubsequences: false)
        if path.hasPrefix("/api/shards/"), parts.count == 5, parts[4] == "content" {
            self = .shardContent
        } else {
            self = Route(rawValue: path) ?? (path.hasPrefix("/api/") ? .unknownAPI : .page)
        }
    }

    var permission: Permission {
        switch self {
        case .health, .logout: .anyone
        // The cluster checks each key against the viewer's credentials.
        case .getKey, .scanKeys, .keyItems, .session, .unknownAPI: .authenticated
        case .page, .dashboard, .topology, .hosts, .metrics, .moves, .events, .history, .stream, .plan, .shardContent:
            .monitor
        case .moveShard: .admin
        }
    }
}
