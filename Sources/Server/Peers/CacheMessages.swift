internal import FlotillaRESP
internal import FoundationEssentials
internal import Wire

/// A request for another node's cached scripts, cursors or Redis connections.
enum CacheRequest: Sendable {
    case find(CacheMiss)
    case store(scripts: [[UInt8]])
    case flushScripts
    case clients(ClientQuery)

    init(_ wire: Flotilla_V1_ExchangeCacheRequest) {
        if wire.flushScripts {
            self = .flushScripts
        } else if wire.hasClients {
            self = .clients(ClientQuery(wire.clients))
        } else if !wire.storeScripts.isEmpty {
            self = .store(scripts: wire.storeScripts.map { $0.array })
        } else {
            self = .find(wire.findCursor == 0 ? .scripts(names: wire.findScripts) : .cursor(wire.findCursor))
        }
    }

    var wire: Flotilla_V1_ExchangeCacheRequest {
        var wire = Flotilla_V1_ExchangeCacheRequest()
        switch self {
        case .find(.scripts(let names)): wire.findScripts = names
        case .find(.cursor(let cursor)): wire.findCursor = cursor
        case .store(let scripts): wire.storeScripts = scripts.map { Data($0) }
        case .flushScripts: wire.flushScripts = true
        case .clients(let query): wire.clients = query.wire
        }
        return wire
    }
}

struct CacheResponse: Sendable {
    var scripts: [[UInt8]] = []
    var cursorKey: [UInt8]?
    var clients: [Int64: String] = [:]
}

extension CacheResponse {
    init(_ wire: Flotilla_V1_ExchangeCacheResponse) {
        self.init(scripts: wire.scripts.map { $0.array }, cursorKey: wire.hasCursorKey ? wire.cursorKey.array : nil)
        clients = wire.clients
    }

    var wire: Flotilla_V1_ExchangeCacheResponse {
        var wire = Flotilla_V1_ExchangeCacheResponse()
        wire.scripts = scripts.map { Data($0) }
        wire.clients = clients
        if let cursorKey { wire.cursorKey = Data(cursorKey) }
        return wire
    }
}
