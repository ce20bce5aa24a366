internal import FlotillaRESP
internal import Wire

/// Selects Redis connections for `CLIENT LIST` or `CLIENT KILL`. All given conditions must hold.
struct ClientQuery: Sendable {
    var kills: Bool = false
    /// If it is empty, it selects nothing.
    var ids: Set<Int64>?
    var exceptID: Int64?
    var address: String?
    var localAddress: String?
    var user: String?
    var isSubscriber: Bool?

    init(_ choice: ClientChoice, by own: Int64) {
        switch choice {
        case .all: break
        case .own: ids = [own]
        case .some(let chosen): ids = Set(chosen)
        case .kind(let isSubscriber): self.isSubscriber = isSubscriber
        }
    }

    init(_ filter: ClientFilter, by own: Int64) {
        (kills, ids, exceptID) = (true, filter.isEmpty ? [] : filter.id.map { [$0] }, filter.skipsItself ? own : nil)
        (address, localAddress) = (filter.address, filter.localAddress)
        (user, isSubscriber) = (filter.user, filter.isSubscriber)
    }

    init(_ wire: Flotilla_V1_ClientQuery) {
        (kills, ids) = (wire.kill, wire.allIds ? nil : Set(wire.ids))
        exceptID = wire.hasExceptID ? wire.exceptID : nil
        address = wire.hasAddress ? wire.address : nil
        localAddress = wire.hasLocalAddress ? wire.localAddress : nil
        user = wire.hasUser ? wire.user : nil
        isSubscriber = wire.hasSubscriber ? wire.subscriber : nil
    }

    var wire: Flotilla_V1_ClientQuery {
        var wire = Flotilla_V1_ClientQuery()
        (wire.kill, wire.allIds, wire.ids) = (kills, ids == nil, Array(ids ?? []))
        if let exceptID { wire.exceptID = exceptID }
        if let address { wire.address = address }
        if let localAddress { wire.localAddress = localAddress }
        if let user { wire.user = user }
        if let isSubscriber { wire.subscriber = isSubscriber }
        return wire
    }
}
