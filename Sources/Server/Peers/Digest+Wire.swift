internal import Engines
internal import FlotillaSharding
internal import FoundationEssentials
internal import Keyspace
internal import Wire

extension CheckScope {
    init(wire name: String) throws(KvError) {
        guard let scope = CheckScope(name: name), scope.shard?.index ?? 0 < Limits.shardCountMax else {
            throw KvError(.invalidArgument, "a scope is \"metadata\" or \"shard/N\"")
        }
        self = scope
    }
}

extension DigestRequest {
    init(_ wire: Flotilla_V1_DigestRequest) throws(KvError) {
        switch wire.subject {
        case .range(let range):
            let scope: CheckScope? = range.scope.isEmpty ? nil : try CheckScope(wire: range.scope)
            self.init(
                .range(DigestRange(scope: scope, lower: range.lower.array, bytesMax: Int(clamping: range.bytesMax))),
                at: wire.index)
        case .migration(let migration):
            let shard: ShardEpoch = ShardEpoch(shard: ShardID(migration.shard), epoch: migration.epoch)
            self.init(.migration(shard, isFrozen: migration.frozen), at: wire.index)
        case nil: throw KvError(.invalidArgument, "the request names nothing to hash")
        }
    }

    var wire: Flotilla_V1_DigestRequest {
        var wire: Flotilla_V1_DigestRequest = Flotilla_V1_DigestRequest()
        wire.index = index
        switch subject {
        case .range(let range):
            wire.range.scope = range.scope?.name ?? ""
            wire.range.lower = Data(range.lower)
            wire.range.bytesMax = UInt64(range.bytesMax)
        case .migration(let shard, let isFrozen):
            wire.migration.shard = shard.shard.rawValue
            wire.migration.epoch = shard.epoch
            wire.migration.frozen = isFrozen
        }
        return wire
    }
}

extension ReplicaDigest {
    init(_ wire: Flotilla_V1_DigestResponse) throws(KvError) {
        self.init(isUnverified: wire.unverified)
        bytesRead = Int(clamping: wire.bytesRead)
        for (name, scope) in wire.scopes {
            guard let rows = ContentHash(scope.rowsHash), let stateRows = ContentHash(scope.stateHash) else {
                throw KvError(.internal, "the response holds a malformed hash")
            }
            var digest: ScopeDigest = ScopeDigest(isDamaged: scope.damaged)
            (digest.rows, digest.stateRows, digest.next) = (rows, stateRows, scope.hasNext ? scope.next.array : nil)
            scopes[try CheckScope(wire: name)] = digest
        }
    }

    var wire: Flotilla_V1_DigestResponse {
        var wire: Flotilla_V1_DigestResponse = Flotilla_V1_DigestResponse()
        (wire.unverified, wire.bytesRead) = (isUnverified, UInt64(bytesRead))
        for (scope, digest) in scopes {
            var part: Flotilla_V1_DigestResponse.Scope = Flotilla_V1_DigestResponse.Scope()
            (part.rowsHash, part.stateHash) = (digest.rows.description, digest.stateRows.description)
            part.damaged = digest.isDamaged
            if let next = digest.next { part.next = Data(next) }
            wire.scopes[scope.name] = part
        }
        return wire
    }
}
